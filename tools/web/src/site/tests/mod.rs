//! End-to-end tests that send raw HTTP requests to a real listener.

mod browser;
mod entry;
mod forms;
mod limits;
mod names;
mod pages;
mod site;

use browser::{Answer, Browser};
use site::{PASSWORD, Started, VIEW};
