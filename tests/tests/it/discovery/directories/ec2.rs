//! The `ec2` strategy, and the settings that it shares with `ecs`.

use std::collections::HashMap;

use serde_json::json;

use super::mock::{MockServer, Request, Response, State};
use super::{Setup, wait_for_log};

pub(super) const KEYS: [(&str, &str); 3] =
    [("AWS_ACCESS_KEY_ID", "KEY"), ("AWS_SECRET_ACCESS_KEY", "hush"), ("AWS_REGION", "eu-west-1")];

fn error(status: u16, code: &str) -> Response {
    let error = format!("<Error><Code>{code}</Code><Message>details</Message></Error>");
    Response::new(
        status,
        format!("<?xml version=\"1.0\"?>\n<Response><Errors>{error}</Errors><RequestID>1</RequestID></Response>"),
    )
}

fn reservation(number: u8, state: &str) -> String {
    format!(
        "<item><reservationId>r-{number}</reservationId><groupSet/><instancesSet><item>
           <instanceId>i-{number}</instanceId><instanceState><code>16</code><name>{state}</name></instanceState>
           <privateDnsName>ip-{number}.ec2.internal</privateDnsName><dnsName/>
           <privateIpAddress>127.0.0.{number}</privateIpAddress>
           <tagSet><item><key>Name</key><value/></item><item><key>cluster</key><value>a &amp; b</value></item></tagSet>
           <networkInterfaceSet><item><privateIpAddress>127.0.0.99</privateIpAddress></item></networkInterfaceSet>
         </item></instancesSet></item>"
    )
}

/// Responds to `DescribeInstances` with an empty page, and then one instance on each page.
pub(super) fn describe_instances(request: &Request, state: &State) -> Response {
    let form: HashMap<_, _> = url::form_urlencoded::parse(request.body.as_bytes()).into_owned().collect();
    let get = |name: &str| form.get(name).map_or("", String::as_str);
    if get("Action") != "DescribeInstances" || !request.header("authorization").contains("/eu-west-1/ec2/aws4_request")
    {
        return error(401, "AuthFailure");
    }
    let is_tagged = (get("Filter.1.Name"), get("Filter.1.Value.1")) == ("tag:cluster", "a & b");
    let members = if is_tagged { &state.members[..] } else { &[] };
    let page: usize = get("NextToken").strip_prefix("a+b/=").map_or(0, |page| page.parse().expect("a number"));
    let items = match page.checked_sub(1).and_then(|index| members.get(index)) {
        Some(number) => reservation(*number, if state.stopping.contains(number) { "shutting-down" } else { "running" }),
        None if get("InstanceId.1") == "i-10" => reservation(10, "running"),
        None => String::new(),
    };
    let token = if page < members.len() { format!("<nextToken>a+b/={}</nextToken>", page + 1) } else { String::new() };
    Response::new(
        200,
        format!(
            "<DescribeInstancesResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\"><requestId>1</requestId>
             <reservationSet>{items}</reservationSet>{token}</DescribeInstancesResponse>"
        ),
    )
}

/// Responds like IMDSv2. Each request for credentials gets a new key.
pub(super) fn instance_metadata(request: &Request, state: &State) -> Response {
    if request.line == "PUT /latest/api/token" {
        return Response::new(200, "hush-token");
    }
    let number = state.requests.iter().filter(|request| request.line.ends_with("/role")).count();
    match request.line.trim_start_matches("GET /latest/meta-data/") {
        _ if request.header("x-aws-ec2-metadata-token") != "hush-token" => Response::new(401, ""),
        "instance-id" => Response::new(200, "i-10"),
        "placement/region" => Response::new(200, "eu-west-1"),
        "iam/security-credentials/" => Response::new(200, "role"),
        "iam/security-credentials/role" => Response::new(
            200,
            json!({"Code": "Success", "AccessKeyId": format!("KEY{number}"), "SecretAccessKey": "hush",
                   "Token": "hush-session", "Expiration": "2999-01-01T00:00:00Z"}),
        ),
        _ => Response::new(404, ""),
    }
}

pub(super) fn setup(server: &MockServer, config: &str, variables: &[(&str, &str)]) -> Setup {
    let common =
        format!("ec2_tagname = 'cluster'\napp_prefix = 'shop'\npolling_interval = 20\nendpoint_url = {:?}", server.url);
    Setup::new("ClusterEC2.Strategy.Tags", &format!("{common}\n{config}"), variables)
}

#[test]
fn follows_pages_and_keeps_nodes_through_errors() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(describe_instances);
    let faults = [
        (error(503, "RequestLimitExceeded").header("retry-after: 0"), "BL623", "its rate limit is exceeded"),
        (error(500, "InternalError"), "BL623", "500 Internal Server Error (InternalError: details)"),
        (error(403, "UnauthorizedOperation"), "BL622", "grant ec2:DescribeInstances"),
        (error(400, "RequestExpired"), "BL622", "the credentials have expired"),
        (Response::new(200, "<html>Sign in</html>"), "BL623", "unexpected response"),
    ];
    setup(&server, "ec2_tagvalue = 'a & b'", &KEYS).assert_survives(&server, &faults);
}

#[test]
fn retries_a_throttled_page_without_starting_over() {
    let server = MockServer::start(|request, state| match state.requests.len() {
        1 => error(503, "RequestLimitExceeded"),
        _ => describe_instances(request, state),
    });
    setup(&server, "ec2_tagvalue = 'a & b'", &KEYS).assert_doctor(&["found 2 nodes"]);
    assert_eq!(server.state().requests.len(), 4);
}

#[test]
fn uses_the_instances_region_tag_and_role_and_replaces_expired_credentials() {
    let metadata = MockServer::start(instance_metadata);
    let server = MockServer::start(|request, state| match request.header("authorization") {
        key if key.contains("=KEY0/") && !state.requests.is_empty() => error(400, "RequestExpired"),
        _ if request.header("x-amz-security-token") != "hush-session" => error(401, "AuthFailure"),
        _ => describe_instances(request, state),
    });
    setup(&server, "", &[("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata.url)]).assert_doctor(&["found 2 nodes"]);
    assert!(server.state().requests.last().unwrap().header("authorization").contains("=KEY1/"));
}

#[test]
fn keeps_the_node_of_an_instance_that_is_shutting_down() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(describe_instances);
    let setup = setup(&server, "ec2_tagvalue = 'a & b'", &KEYS);
    let _nodes = [11, 12, 10].map(|number| setup.node(number));
    setup.wait_for_peers(&[11, 12]);
    server.state().stopping = vec![11];
    server.wait_for_requests(15);
    setup.wait_for_peers(&[11, 12]);
    setup.assert_doctor(&["BL624", "its instance is in the state `shutting-down`"]);
}

#[test]
fn says_that_all_instances_are_stopping() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(describe_instances);
    server.state().stopping = vec![11, 12];
    let node = setup(&server, "ec2_tagvalue = 'a & b'", &KEYS).node(10);
    wait_for_log(&node, "Skipped shop@127.0.0.11 (and 1 more): its instance is in the state `shutting-down`", 1);
}

#[test]
fn doctor_names_the_missing_setting() {
    let server = MockServer::start(describe_instances);
    for (config, variables, expected) in [
        ("ec2_tagvalue = 'other'", &KEYS[..], ["BL624", "no running instance in eu-west-1 has the tag cluster=other"]),
        ("ec2_tagvalue = 'a & b'\nip_type = 'public'", &KEYS, ["BL624", "the address that `ip_type` selects"]),
        ("ec2_tagvalue = 'a & b'\nip_type = 'private_dns'", &KEYS, ["BL624", "shop@ip-11.ec2.internal"]),
        ("ec2_tagvalue = 'a & b'", &KEYS[2..], ["BL622", "found no credentials"]),
        ("ec2_tagvalue = 'a & b'", &KEYS[..2], ["BL626", "cannot use `region`"]),
        ("", &KEYS, ["BL626", "cannot use `ec2_tagvalue`"]),
        ("ip_to_nodename = 'f'", &KEYS, ["BL109", "is a function"]),
    ] {
        setup(&server, config, variables).assert_doctor(&expected);
    }
}

#[test]
fn logs_the_variables_that_lose() {
    let server = MockServer::start(describe_instances);
    let other = MockServer::start(describe_instances);
    let config = "ec2_tagvalue = 'a & b'\nregion = 'eu-west-1'";
    let losers = [("AWS_REGION", "us-east-1"), ("AWS_ENDPOINT_URL", &other.url), ("AWS_PROFILE", "default")];
    setup(&server, config, &[&KEYS[..2], &losers].concat()).assert_ignores(&[
        ("INFO", "ignoring AWS_REGION, because the strategy's `region` takes precedence"),
        ("INFO", "ignoring AWS_ENDPOINT_URL, because the strategy's `endpoint_url` takes precedence"),
        ("INFO", "ignoring the credentials of AWS_PROFILE, because AWS_ACCESS_KEY_ID takes precedence"),
    ]);
    let same = format!("{}/", server.url);
    setup(&server, config, &[&KEYS[..], &[("AWS_ENDPOINT_URL_EC2", &same)]].concat()).assert_ignores(&[]);
}
