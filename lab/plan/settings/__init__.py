"""Works out which value each setting of a broker has, and where that value comes from. Nothing here knows a broker.

* `declared`: how a broker's driver declares the settings that the lab reasons about
* `assignments`: the values that files, plans and options give, and the TOML tables of a plan that hold them
* `resolved`: the value in force, from the declarations and the assignments, and whether a server reports the same
* `sentences`: what users read about all this
* `restart_hazards`: the changes of settings that lose messages at a restart
* `deployment`: what deployment files tell about a cluster beside its settings
* `formats`: turns the text of configuration files into keys and values with their lines

A stored plan has no origins of values, so those that an option replaces are removed before it is stored.
"""
