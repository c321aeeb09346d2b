defmodule Beamline.OptionsTest do
  use ExUnit.Case, async: true

  alias Beamline.{NodeSettings, Options}

  test "an error about one option shows no value of another" do
    env = [{"DATABASE_URL", "postgres://app:hunter2@db"}]

    for {options, named} <- [
          {[env: env, create: "bank"], ":create"},
          {[environment: env], ":environment"},
          {[env: env, env: env], ":env"},
          {[{"env", env}], "keyword list"},
          {%{env: env}, "keyword list"}
        ] do
      error = assert_raise ArgumentError, fn -> Options.validate!(options, [:env, crate: "."]) end
      assert error.message =~ named
      refute error.message =~ "hunter2"
    end
  end

  test "a cookie that is given as a node's option is not shown" do
    error = assert_raise ArgumentError, fn -> NodeSettings.validate!(name: :a, cookie: :hunter2) end
    assert error.message =~ ":cookie"
    refute error.message =~ "hunter2"
  end
end
