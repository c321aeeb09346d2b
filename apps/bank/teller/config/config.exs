import Config

config :beamline, on_failure: :raise, testing: config_env() == :test
