//! Clusters in several zones. `shipped::sites_page` replaces a zone that is gone for good.

mod home;
mod survival;
