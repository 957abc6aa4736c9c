- id: brokerlab-audit
  name: brokers promise no less
  description: Fails a commit whose broker settings promise less than those of HEAD. Name their folder in args.
  entry: lab audit --baseline HEAD
  args: [.]
  language: python
  pass_filenames: false
  always_run: true
