"""The rules of `lab audit` that apply to every broker, with one module for each subject.

Each is a `Rule` that checks a `RuleInput`; the catalogue finds them in every module.
"""
