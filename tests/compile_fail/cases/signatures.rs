//! Mistakes that `#[service]` and `#[entity]` find in a signature.

struct Context<T>(T);

struct Case0;

#[beamline::service(name = "Pricing")]
impl Case0 {
    pub async fn a(&self) {}
}

struct Case1;

#[beamline::entity]
impl Case1 {
    pub async fn a(&self) {}
}

struct Case2;

#[beamline::service(name = "a")]
impl Case2 {
    async fn forgot_pub(&self) {}
}

struct Case3;

#[beamline::service(name = "a")]
impl Case3 {
    pub async fn mutates(&mut self) {}
}

struct Case4;

#[beamline::service(name = "a")]
impl Case4 {
    pub fn not_async(&self) {}
}

struct Case5;

#[beamline::service(name = "a")]
impl Case5 {
    pub async fn no_self(number: u64) {}
}

struct Case6;

#[beamline::service(name = "a")]
impl Case6 {
    pub async fn borrows(&self, text: &str) {}
}

struct Case7;

#[beamline::service(name = "a")]
impl Case7 {
    pub async fn generic<T>(&self, value: T) {}
}

struct Case8;

#[beamline::service(name = "a")]
impl Case8 {
    pub async fn read(&self) -> std::io::Result<u64> { Ok(1) }
}

struct Case9;

#[beamline::service(name = "a")]
impl Case9 {
    #[limit(8)]
    pub async fn limited(&self) {}
}

struct Case10;

#[beamline::service(name = "a")]
impl Case10 {
    pub async fn gap(&self, #[default] a: u8, b: u8) {}
}

struct Case11;

#[beamline::entity(kind = "a")]
impl Case11 {
    #[one_way]
    pub async fn refuses(&self) -> Result<(), String> { Ok(()) }
}

struct Case12;

#[beamline::entity(kind = "a")]
impl Case12 {
    #[idempotent]
    pub async fn repeated(&mut self) {}
}

struct Case13;

#[beamline::entity(kind = "a")]
impl Case13 {
    pub async fn late(&self, a: u8, cx: &mut Context<Self>) {}
}

struct Case14;

#[beamline::entity(kind = "a")]
impl Case14 {
    pub async fn twice(&self, a: u8, #[alias = "a"] b: u8) {}
}

struct Case15;

#[beamline::service(name = "a")]
impl Case15 {
    pub async fn unknown(&self, #[default(_)] a: Option<u8>) {}
}

fn main() {}

struct ReadWithContext;

#[beamline::entity(kind = "a", stored)]
impl ReadWithContext {
    #[idempotent]
    pub async fn emits(&self, cx: &mut Context<Self>) {}
}
