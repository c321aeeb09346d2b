//! Calls that are never sent.

#![deny(unused_must_use)]

#[beamline::entity(kind = "cart")]
trait Cart {
    #[one_way]
    async fn clear(&self);
}

#[beamline::service(name = "stock")]
trait Stock {
    async fn count(&self);
}

fn call(cart: CartClient, stock: StockClient) {
    cart.clear();
    stock.count();
}

fn main() {}
