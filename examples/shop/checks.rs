//! Checks that the shop keeps its promises while six customers shop at once: `--check orders`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use crate::ledger::Ledger;
use crate::shop::{Line, Outcome, Shop, order_number};

/// The stock of each product. The shoppers want more than that.
const STOCK: u64 = 25;
const SHOPPERS: usize = 6;
const PURCHASES: usize = 12;

#[derive(Clone, Copy, clap::ValueEnum)]
pub enum Check {
    /// Sales over the counter never exceed the stock.
    Sales,
    /// Concurrent additions to a cart add up.
    Carts,
    /// An order happens once and completely, or not at all.
    Orders,
    /// The ledger books each order once.
    Ledger,
}

impl Check {
    /// Runs the check on a shop that has no tables yet. Panics if the check fails.
    pub async fn run(self, shops: &[Shop]) {
        let shops = &std::array::from_fn(|at| shops[at % shops.len()].clone());
        open(shops).await;
        match self {
            Self::Sales => sales_never_exceed_the_stock(shops).await,
            Self::Carts => carts_add_up_and_products_are_offered_once(shops).await,
            Self::Orders => orders_are_all_or_nothing(shops).await,
            Self::Ledger => the_ledger_books_each_order_once(shops).await,
        }
    }
}

async fn sales_never_exceed_the_stock(shops: &[Shop; 3]) {
    let sell = async |shopper: usize| {
        let mut sold = 0;
        for purchase in 0..PURCHASES as u64 {
            let line = line("tea", 1 + purchase % 3);
            sold += if shops[shopper % 3].sell(&line).await.expect("an answer") { line.quantity } else { 0 };
        }
        sold
    };
    let sold: u64 = join_all((0..SHOPPERS).map(sell)).await.into_iter().sum();
    for shop in shops {
        let product = shop.product("tea").await.expect("an answer").expect("it is offered");
        assert_eq!((product.sold, product.stock), (sold, STOCK - sold));
    }
    assert_eq!(sold, STOCK, "there is demand for all of it");
}

async fn carts_add_up_and_products_are_offered_once(shops: &[Shop; 3]) {
    let add = async |shopper: usize| {
        for _ in 0..5 {
            shops[shopper % 3].add_to_cart("ada", &line("mug", 1)).await.expect("it is added");
        }
    };
    join_all((0..SHOPPERS).map(add)).await;
    shops[1].add_to_cart("ada", &line("tea", 2)).await.expect("it is added");
    shops[0].add_to_cart("adam", &line("tea", 2)).await.expect("it is added");
    assert_eq!(shops[2].cart("ada").await.expect("a cart"), [line("mug", 30), line("tea", 2)]);
    // A global index may lag behind its table.
    let begun = Instant::now();
    for (shop, product, customers) in [(&shops[1], "tea", &["ada", "adam"][..]), (&shops[0], "mug", &["ada"][..])] {
        while shop.wanted_by(product).await.expect("an answer") != customers {
            assert!(begun.elapsed().as_secs() < 60, "the index never shows {product} for {customers:?}");
        }
    }
    assert!(!shops[2].offer("tea", 1, 1000).await.expect("an answer"), "it is there already");
    assert_eq!(shops[0].product("tea").await.expect("an answer").expect("it is there").stock, STOCK);
    assert_eq!(shops[0].orders("ada", 0, 5).await.expect("no orders").concat(), []);
}

async fn orders_are_all_or_nothing(shops: &[Shop; 3]) {
    let go_shopping = async |shopper: usize| {
        let (shop, customer) = (&shops[shopper % 3], format!("customer-{shopper}"));
        for purchase in 0..PURCHASES {
            shop.add_to_cart(&customer, &line("tea", 1)).await.expect("it is added");
            shop.add_to_cart(&customer, &line(["coffee", "mug"][purchase % 2], 1)).await.expect("it is added");
            let (cart, placed) =
                (shop.cart(&customer).await.expect("a cart"), order_number(purchase as u128, &customer));
            let outcome = shop.place(&customer, &placed, &cart).await.expect("an outcome");
            // A customer without an answer asks again, at another node: nothing happens twice.
            let again = shops[(shopper + 1) % 3].place(&customer, &placed, &cart).await.expect("an outcome");
            if let Outcome::Placed { .. } = outcome {
                assert_eq!(again, outcome);
            }
        }
    };
    join_all((0..SHOPPERS).map(go_shopping)).await;
    let sold = sold_by_orders(&shops[1]).await;
    for shop in shops {
        for product in ["tea", "coffee", "mug"] {
            let found = shop.product(product).await.expect("an answer").expect("it is offered");
            assert_eq!(Some(&found.sold), sold.get(product), "what the orders of {product} say");
            assert_eq!(found.stock + found.sold, STOCK, "{product}");
        }
    }
    assert_eq!(sold["tea"], STOCK, "there is demand for all of it");
}

/// Creates the tables, and offers three products.
async fn the_ledger_books_each_order_once(shops: &[Shop; 3]) {
    let mut ledger = Ledger::at(shops[1].endpoint(), shops[0].stream_of_orders().await.expect("a stream"));
    let (mut revenue_cents, lines) = (0, [line("tea", 2)]);
    for (orders, shop) in (1..=6).zip(shops.iter().cycle()) {
        shop.add_to_cart("ada", &lines[0]).await.expect("an answer");
        let placed = shop.place("ada", &order_number(orders.into(), &format!("order-{orders}")), &lines).await;
        let Ok(Outcome::Placed { total_cents }) = placed else { panic!("the order was not placed: {placed:?}") };
        revenue_cents += total_cents;
        let began = Instant::now();
        while ledger.orders < orders && began.elapsed() < Duration::from_secs(30) {
            ledger.catch_up().await.expect("an answer");
        }
        assert_eq!((ledger.orders, ledger.revenue_cents), (orders, revenue_cents));
    }
}

async fn open(shops: &[Shop; 3]) {
    shops[0].open().await.expect("the tables are created");
    shops[1].open().await.expect("they are there already");
    for product in ["tea", "coffee", "mug"] {
        assert!(shops[2].offer(product, 450, STOCK).await.expect("it is offered"));
    }
}

/// How much of each product the orders of all customers have, each order with its payment.
async fn sold_by_orders(shop: &Shop) -> BTreeMap<String, u64> {
    let mut sold = BTreeMap::new();
    for customer in 0..SHOPPERS {
        let pages = shop.orders(&format!("customer-{customer}"), 0, 4).await.expect("all orders");
        assert!(pages.iter().all(|page| page.len() <= 4));
        let orders = pages.concat();
        assert!(orders.is_sorted_by(|newer, older| newer.placed > older.placed), "the newest comes first");
        for order in orders {
            assert_eq!(shop.paid_cents(&order.placed).await.expect("an answer"), Some(order.total_cents));
            for line in order.lines {
                *sold.entry(line.product).or_default() += line.quantity;
            }
        }
    }
    sold
}

fn line(product: &str, quantity: u64) -> Line {
    Line { product: product.to_owned(), quantity }
}
