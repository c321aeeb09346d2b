//! A virtual network in which the hosts are network namespaces and the switch is a bridge. The test process is also on
//! the network, so it can request pages. Requires root and iproute2.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::program::path;
use crate::skip;

/// A set of hosts and their switch. Dropping it removes the network and kills every process in it.
pub struct Network {
    tag: String,
    net: u8,
    hosts: usize,
}

impl Network {
    /// Creates a network with `hosts` hosts. `net` becomes part of the addresses, so it must be unique among concurrent
    /// tests. Records a skip and returns `None` if a prerequisite is missing.
    pub fn new(test: &str, net: u8, hosts: usize) -> Option<Self> {
        if !ip(&["-V"]).is_some_and(|output| output.status.success()) {
            skip(test, "ip");
            return None;
        }
        let network = Self { tag: format!("bl{net}"), net, hosts };
        // Clean up after an interrupted run.
        network.remove();
        let made = ip(&["netns", "add", &network.switch()]);
        if !made.is_some_and(|output| output.status.success()) {
            skip(test, "root (network namespaces)");
            return None;
        }
        network.build();
        Some(network)
    }

    fn build(&self) {
        let (switch, outside) = (self.switch(), self.name(0));
        let inside = |line: &str| run(&format!("-n {switch} {line}"));
        for bridge in ["br0", "br1"] {
            inside(&format!("link add {bridge} type bridge"));
            inside(&format!("link set {bridge} up"));
        }
        // Connect the test process to the switch.
        run(&format!("link add {outside} type veth peer name p0 netns {switch}"));
        run(&format!("address add {}/24 dev {outside}", self.address(254)));
        run(&format!("link set {outside} up"));
        for host in 1..=self.hosts {
            let name = self.name(host);
            run(&format!("netns add {name}"));
            run(&format!("link add eth0 netns {name} type veth peer name p{host} netns {switch}"));
            run(&format!("-n {name} address add {}/24 dev eth0", self.address(host)));
            run(&format!("-n {name} link set lo up"));
            run(&format!("-n {name} link set eth0 up"));
            run(&format!("-n {name} route add default via {}", self.address(254)));
        }
        for port in 0..=self.hosts {
            inside(&format!("link set p{port} master br0"));
            inside(&format!("link set p{port} up"));
        }
    }

    /// Returns the address of a host, from a range reserved for testing. Hosts are numbered from 1.
    pub fn address(&self, host: usize) -> String {
        format!("198.18.{}.{host}", self.net)
    }

    /// Returns the IPv6 address that [`add_ipv6`](Self::add_ipv6) assigns to a host.
    pub fn ipv6_address(&self, host: usize) -> String {
        format!("fdaa:0:{}::{host}", self.net)
    }

    /// Adds an IPv6 address to each host.
    pub fn add_ipv6(&self) {
        for host in 1..=self.hosts {
            // `nodad` makes the address usable immediately.
            let address = self.ipv6_address(host);
            run(&format!("-n {} address add {address}/64 dev eth0 nodad", self.name(host)));
        }
    }

    /// Returns a command that runs one of the workspace's programs on `host`.
    pub fn program(&self, host: usize, program: &str) -> Command {
        self.command(host, &path(program))
    }

    /// Returns a command that runs any program on `host`.
    pub fn command(&self, host: usize, program: &Path) -> Command {
        // Use the full path, because this root-only tool is not on every user's PATH.
        let mut command = Command::new("/usr/sbin/ip");
        command.args(["netns", "exec", &self.name(host)]).arg(program);
        command
    }

    /// Like [`command`](Self::command), but the program sees `resolv_conf` as `/etc/resolv.conf`.
    pub fn command_with_resolv_conf(&self, host: usize, resolv_conf: &Path, program: &Path) -> Command {
        // `ip netns exec` creates a mount namespace, so this mount is private.
        let mut command = self.command(host, Path::new("sh"));
        command.args(["-c", "mount --bind \"$0\" /etc/resolv.conf && exec \"$@\""]).arg(resolv_conf).arg(program);
        command
    }

    /// Partitions `hosts` from the other hosts and from the test. Packets are dropped silently.
    pub fn cut(&self, hosts: &[usize]) {
        hosts.iter().for_each(|host| run(&format!("-n {} link set p{host} master br1", self.switch())));
    }

    /// Reverts [`Network::cut`].
    pub fn heal(&self, hosts: &[usize]) {
        hosts.iter().for_each(|host| run(&format!("-n {} link set p{host} master br0", self.switch())));
    }

    /// Sets whether the packets between two hosts are dropped silently. Both still reach the others and the test.
    pub fn set_link_broken(&self, one: usize, other: usize, is_broken: bool) {
        for (from, to) in [(one, other), (other, one)] {
            let neighbour = format!("{} dev eth0", self.address(to));
            // No host has this hardware address.
            let change = match is_broken {
                true => format!("replace {neighbour} lladdr 02:00:00:00:00:ff nud permanent"),
                false => format!("delete {neighbour}"),
            };
            run(&format!("-n {} neighbour {change}", self.name(from)));
        }
    }

    /// Makes the switch drop the packets to a host that exceed `mtu`, without telling their sender.
    pub fn set_path_mtu(&self, host: usize, mtu: u16) {
        run(&format!("-n {} link set p{host} mtu {mtu}", self.switch()));
        // A virtual link carries a packet of any size if that is still to be split into segments.
        for sender in 1..=self.hosts {
            run(&format!("-n {} link set eth0 gso_max_segs 1", self.name(sender)));
        }
    }

    /// Kills all TCP connections between two hosts, which both notice immediately. Returns whether there were any.
    pub fn disconnect(&self, host: usize, other: usize) -> bool {
        let mut command = self.command(host, Path::new("ss"));
        command.args(["--tcp", "--kill", "--no-header", "state", "established", "dst", &self.address(other)]);
        let output = command.stdin(Stdio::null()).output().expect("ss should run");
        !output.stdout.is_empty()
    }

    fn switch(&self) -> String {
        format!("{}sw", self.tag)
    }

    fn name(&self, host: usize) -> String {
        format!("{}n{host}", self.tag)
    }

    fn remove(&self) {
        for name in (1..=self.hosts).map(|host| self.name(host)).chain([self.switch()]) {
            let inside = ip(&["netns", "pids", &name]).map(|output| output.stdout).unwrap_or_default();
            let inside = String::from_utf8_lossy(&inside).into_owned();
            if !inside.trim().is_empty() {
                // The nodes have stopped by now, but the epmd that they started is still running.
                let _ = test_support::kill_command().arg("-9").args(inside.split_whitespace()).status();
            }
            // The namespace might not exist.
            ip(&["netns", "delete", &name]);
        }
        ip(&["link", "delete", &self.name(0)]);
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.remove();
    }
}

fn ip(arguments: &[&str]) -> Option<Output> {
    Command::new("/usr/sbin/ip").args(arguments).stdin(Stdio::null()).output().ok()
}

#[track_caller]
fn run(line: &str) {
    let output = ip(&line.split_whitespace().collect::<Vec<_>>()).expect("ip should run");
    assert!(output.status.success(), "ip {line}: {}", String::from_utf8_lossy(&output.stderr));
}
