//! The AWS SDKs' settings: those that apply, those that lose to another source, and those that only get a warning.

use beamline_node::internal::precedence::{IgnoredSetting, first_value};

use super::AwsOptions;

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

const NAME_THE_ENDPOINT: &str = "set the strategy's `endpoint_url`";

/// The keys of a profile that have no effect on the queries, each with advice.
const IGNORED_KEYS: [(&str, &str); 6] = [
    ("ca_bundle", "set AWS_CA_BUNDLE"),
    ("endpoint_url", NAME_THE_ENDPOINT),
    ("ignore_configured_endpoint_urls", "set AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"),
    ("services", NAME_THE_ENDPOINT),
    ("use_dualstack_endpoint", NAME_THE_ENDPOINT),
    ("use_fips_endpoint", NAME_THE_ENDPOINT),
];

fn is_true(name: &str, variable: Variables<'_>) -> bool {
    variable(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// An endpoint's URL. A trailing slash does not make it another one.
struct Endpoint(String);

impl PartialEq for Endpoint {
    fn eq(&self, other: &Endpoint) -> bool {
        self.0.trim_end_matches('/') == other.0.trim_end_matches('/')
    }
}

/// The variables that select an identity, and lose to `AWS_ACCESS_KEY_ID`.
const IDENTITY_VARIABLES: [&str; 4] = [
    "AWS_PROFILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

/// Completes the options for a service such as `EC2` from the variables, and returns the variables that lose.
pub(super) fn resolve(service: &str, options: &mut AwsOptions, variable: Variables<'_>) -> Vec<IgnoredSetting> {
    let mut ignored = Vec::new();
    let regions = [
        ("the strategy's `region`", options.region.take()),
        ("AWS_REGION", variable("AWS_REGION")),
        ("AWS_DEFAULT_REGION", variable("AWS_DEFAULT_REGION")),
    ];
    options.region = first_value(regions, &mut ignored);
    let is_turned_off = is_true("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", variable);
    let endpoint = |name| (name, variable(name).filter(|_| !is_turned_off).map(Endpoint));
    let for_service = format!("AWS_ENDPOINT_URL_{service}");
    let endpoints = [
        ("the strategy's `endpoint_url`", options.endpoint_url.take().map(Endpoint)),
        endpoint(for_service.as_str()),
        endpoint("AWS_ENDPOINT_URL"),
    ];
    options.endpoint_url = first_value(endpoints, &mut ignored).map(|Endpoint(url)| url);
    if variable("AWS_ACCESS_KEY_ID").is_some() {
        // These are no warnings, because the keys may have been exported from that very source.
        for name in IDENTITY_VARIABLES.into_iter().filter(|name| variable(name).is_some()) {
            ignored.push(IgnoredSetting::new(&format!("the credentials of {name}"), "AWS_ACCESS_KEY_ID"));
        }
    }
    ignored
}

/// Returns a warning for each variable that has no effect.
pub(super) fn ignored_variables(variable: Variables<'_>) -> Vec<String> {
    let names = ["AWS_USE_DUALSTACK_ENDPOINT", "AWS_USE_FIPS_ENDPOINT"].into_iter();
    names.filter(|name| is_true(name, variable)).map(|name| format!("{name} is ignored; {NAME_THE_ENDPOINT}")).collect()
}

/// Returns a warning for each key of the profile that has no effect.
pub(super) fn ignored_keys(profile: Variables<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    for (key, advice) in IGNORED_KEYS {
        if profile(key).is_some_and(|value| !value.eq_ignore_ascii_case("false")) {
            warnings.push(format!("the profile's `{key}` is ignored for queries; {advice}"));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_endpoint_can_be_turned_off() {
        for (ignores, expected) in [("True", None), ("false", Some("AWS_ENDPOINT_URL_EC2"))] {
            let variable = |name: &str| Some(if name.contains("IGNORE") { ignores } else { name }.to_owned());
            let mut options = AwsOptions::default();
            resolve("EC2", &mut options, &variable);
            assert_eq!(options.endpoint_url.as_deref(), expected);
        }
    }
}
