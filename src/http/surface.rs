//! Registers an API with actix-web as one service, which dispatches on the method itself.

use std::future::Future;
use std::rc::Rc;

use actix_web::dev::{Payload, ServiceRequest, ServiceResponse, WebService};
use actix_web::{HttpRequest, HttpResponse, web};

/// An HTTP API that handles every request at its paths.
pub(super) trait Surface: 'static {
    /// Handles a request of any method.
    fn serve(&self, request: &HttpRequest, payload: Payload) -> impl Future<Output = HttpResponse>;
}

/// Adds an API to a worker's application. It is not a resource with routes, because each of those
/// layers costs an allocation per request.
pub(super) fn register(surface: impl Surface, at: WebService, config: &mut web::ServiceConfig) {
    let surface = Rc::new(surface);
    config.service(at.finish(move |request: ServiceRequest| {
        let surface = Rc::clone(&surface);
        async move {
            let (request, payload) = request.into_parts();
            let response = surface.serve(&request, payload).await;
            Ok(ServiceResponse::new(request, response))
        }
    }));
}
