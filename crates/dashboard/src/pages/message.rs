//! Pages that have only a sentence to show.

use askama::Template;
use http::StatusCode;

use super::{Layout, PageContext, navigation};
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "message.html")]
struct MessagePage {
    layout: Layout,
    message: &'static str,
}

/// The page that is shown until the configuration is loaded. It reloads itself every two seconds.
pub(crate) fn loading() -> Response {
    let current_section = "";
    let problem_badge = None;
    let navigation = navigation(current_section, problem_badge);
    let layout = Layout { title: "Starting".to_owned(), navigation, footer: String::new() };
    let page = MessagePage { layout, message: "The configuration has not been loaded yet." };
    let mut response = response::html(StatusCode::SERVICE_UNAVAILABLE, &page);
    response.headers_mut().insert(http::header::REFRESH, 2.into());
    response
}

pub(super) fn not_found(context: &PageContext<'_>, message: &'static str) -> Response {
    response::html(StatusCode::NOT_FOUND, &MessagePage { layout: context.layout("Not found"), message })
}
