//! The inputs that these tests take from the environment. Each has a constant default, so one
//! commit always gets the same inputs.

/// The seed of every random choice in a test. `scripts/explore` tries others than the default.
pub fn seed() -> u64 {
    setting("SLIPRING_TEST_SEED", 0)
}

/// The number in an environment variable, or the default if the variable is not set.
pub fn setting<T: std::str::FromStr>(variable: &str, default: T) -> T {
    let Ok(text) = std::env::var(variable) else { return default };
    text.parse().unwrap_or_else(|_| panic!("{variable} must be a whole number, but it is {text:?}"))
}
