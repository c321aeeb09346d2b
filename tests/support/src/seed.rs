//! The seed of the tests' random inputs.

/// Returns the seed for a test that draws random inputs without proptest. It is the one that proptest uses, which
/// `.cargo/config.toml` fixes unless the environment has another.
pub fn seed() -> u64 {
    let text = std::env::var("PROPTEST_RNG_SEED").unwrap_or_else(|_| "0".to_owned());
    text.parse().expect("PROPTEST_RNG_SEED should be a number")
}
