ExUnit.start(assert_receive_timeout: 30_000, capture_log: true)
