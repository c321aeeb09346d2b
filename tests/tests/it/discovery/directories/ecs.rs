//! The `ecs` strategy.

use serde_json::{Value, json};

use super::ec2::KEYS;
use super::mock::{MockServer, Request, Response, State};
use super::{Setup, wait_for_log};

const ARN: &str = "arn:aws:ecs:eu-west-1:123456789012";

fn error(status: u16, code: &str) -> Response {
    Response::new(status, json!({"__type": code, "message": "details"}))
}

/// Returns the page of `arns` that the request asks for.
fn page(request: &Value, key: &str, arns: &[String], size: usize) -> Response {
    let start = request["nextToken"].as_str().map_or(0, |token| token.parse().expect("a number"));
    let mut page = json!({key: arns.iter().skip(start).take(size).collect::<Vec<_>>()});
    if start + size < arns.len() {
        page["nextToken"] = (start + size).to_string().into();
    }
    Response::new(200, page)
}

fn task(arn: &Value, state: &State) -> Value {
    let number: u8 = arn.as_str().and_then(|arn| arn.rsplit('/').next()?.parse().ok()).expect("a task");
    let (desired, last) = match (state.members.contains(&number), state.stopping.contains(&number)) {
        (true, false) => ("RUNNING", "RUNNING"),
        (true, true) => ("STOPPED", "DEACTIVATING"),
        (false, _) => ("STOPPED", "STOPPED"),
    };
    let address = json!({"name": "privateIPv4Address", "value": format!("127.0.0.{number}")});
    let interface =
        json!({"type": "ElasticNetworkInterface", "details": [{"name": "subnetId", "value": "s"}, address]});
    json!({"taskArn": arn, "desiredStatus": desired, "lastStatus": last, "attachments": [interface]})
}

fn api(request: &Request, state: &State) -> Response {
    let body: Value = serde_json::from_str(&request.body).expect("JSON");
    let services = ["other", "stack-shop-1A2B"].map(|name| format!("{ARN}:service/main/{name}"));
    let running = state.members.iter().filter(|number| !state.stopping.contains(number));
    let tasks: Vec<_> = running.map(|number| format!("{ARN}:task/main/{number}")).collect();
    match request.header("x-amz-target").trim_start_matches("AmazonEC2ContainerServiceV20141113.") {
        _ if !request.header("authorization").contains("/eu-west-1/ecs/aws4_request") => {
            error(400, "UnrecognizedClientException")
        }
        _ if body["cluster"] != "main" => error(400, "ClusterNotFoundException"),
        "ListServices" => page(&body, "serviceArns", &services, 1),
        "ListTasks" if body["serviceName"] == "stack-shop-1A2B" || body["serviceName"] == services[1] => {
            page(&body, "taskArns", &tasks, tasks.len().div_ceil(2))
        }
        "ListTasks" => error(400, "ServiceNotFoundException"),
        _ => match body["tasks"].as_array().expect("a list") {
            arns if (1..=100).contains(&arns.len()) => {
                Response::new(200, json!({"tasks": arns.iter().map(|arn| task(arn, state)).collect::<Vec<_>>()}))
            }
            _ => error(400, "InvalidParameterException"),
        },
    }
}

fn setup(server: &MockServer, cluster: &str, service: &str) -> Setup {
    let config =
        format!("cluster = {cluster:?}\nservice_name = {service:?}\napp_prefix = 'shop'\npolling_interval = 20");
    Setup::new("ecs", &config, &[&KEYS[..], &[("AWS_ENDPOINT_URL_ECS", &server.url)]].concat())
}

#[test]
fn follows_pages_and_keeps_nodes_through_errors() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(api);
    let faults = [
        (error(400, "ThrottlingException").header("retry-after: 0"), "BL623", "its rate limit is exceeded"),
        (error(500, "ServerException"), "BL623", "ServerException: details"),
        (error(400, "com.amazon.coral.service#ExpiredTokenException"), "BL622", "the credentials have expired"),
        (Response::new(200, "{}"), "BL623", "unexpected response"),
    ];
    setup(&server, "main", "stack-shop-1A2B").assert_survives(&server, &faults);
}

#[test]
fn matches_services_by_pattern_and_describes_many_tasks() {
    let server = MockServer::start(api);
    server.state().members = (11..161).collect();
    for pattern in ["shop", "stack-sh.p-[0-9]", "^stack-", "service/main/stack"] {
        setup(&server, "main", pattern).assert_doctor(&["found 150 nodes"]);
    }
    setup(&server, "main", "nothing").assert_doctor(&["BL624", "no task of nothing is running in the cluster main"]);
    setup(&server, "main", "mai").assert_doctor(&["BL624", "no task of mai is running"]);
    setup(&server, "wrong", "shop").assert_doctor(&["BL623", "ClusterNotFoundException"]);
}

#[test]
fn keeps_the_node_of_a_task_until_it_has_stopped() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(api);
    let setup = setup(&server, "main", "stack-shop-1A2B");
    let _nodes = [11, 12, 10].map(|number| setup.node(number));
    setup.wait_for_peers(&[11, 12]);
    server.state().stopping = vec![11];
    server.wait_for_requests(15);
    setup.wait_for_peers(&[11, 12]);
    server.state().members = vec![12];
    setup.wait_for_peers(&[12]);
}

#[test]
fn says_that_the_only_peers_task_is_stopping() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(api);
    server.state().members = vec![10, 11];
    let node = setup(&server, "main", "stack-shop-1A2B").node(10);
    wait_for_log(&node, "discovered", 1);
    server.state().stopping = vec![11];
    wait_for_log(&node, "Skipped shop@127.0.0.11: its task is stopping", 1);
}

#[test]
fn doctor_names_each_missing_permission() {
    for action in ["ListServices", "ListTasks", "DescribeTasks"] {
        let server = MockServer::start(move |request, state| match request.header("x-amz-target") {
            target if target.ends_with(action) => error(400, "AccessDeniedException"),
            _ => api(request, state),
        });
        setup(&server, "main", "shop").assert_doctor(&["BL622", &format!("grant ecs:{action}")]);
    }
}
