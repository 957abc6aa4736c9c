"""The checks of a plan that only RocketMQ needs; `checks` lists them."""
