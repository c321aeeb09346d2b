//! How nodes find each other.

mod directories;
mod dns;
mod dns_cluster;
mod dns_pods;
mod dns_strategies;
mod gossip_and_epmd;
mod kubernetes;
mod libcluster_gossip;
mod namespaces;
