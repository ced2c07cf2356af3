mod api_server;
mod health_check;
mod proxy;
