//! Runs each script with the tests' seed.

macro_rules! tests {
    ($($($module:ident)::+ => [$($name:ident,)*],)*) => {
        $($(#[test]
        fn $name() -> Result<(), String> {
            crate::simulate(&format!("{} --script {}", test_support::seed(), stringify!($name))).map(drop)
        })*)*
    };
}

simulator::with_scripts!(tests);
