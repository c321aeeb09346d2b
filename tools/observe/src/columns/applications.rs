//! The columns of the application list.

use super::{Column, Header, text};
use crate::application::Application;

/// The application's name.
pub const NAME: Column<Application> = Header::text("name", "Application")
    .sortable()
    .help("The application's name. Select it to see its supervision tree.")
    .value(|app| text(&app.name));

/// The version that is running.
pub const VERSION: Column<Application> =
    Header::text("version", "Version").sortable().help("The version that is running.").value(|app| text(&app.version));

/// The description that the application provides.
pub const DESCRIPTION: Column<Application> = Header::text("about", "Description")
    .help("The description that the application provides.")
    .value(|app| text(&app.description));
