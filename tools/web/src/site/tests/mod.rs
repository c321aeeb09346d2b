//! End-to-end tests that send raw HTTP requests to a real listener.

mod authentication;
mod browser;
mod forms;
mod limits;
mod origins;
mod pages;
mod site;

use browser::{Browser, Response};
use site::{PASSWORD, TestSite, VIEW};
