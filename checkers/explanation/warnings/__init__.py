"""The warnings printed beside a verdict, which say why it may not hold elsewhere: for example, the machine was busy."""
