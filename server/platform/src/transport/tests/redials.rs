//! Tests of hedged connection attempts when the first attempt hangs.

use super::*;

const EVERY: Duration = Duration::from_secs(1);

/// Starts a call whose first connection attempt hangs.
async fn waiting_call(world: &World) -> JoinHandle<Result<Response<HealthCheckResponse>, Status>> {
    *world.pipes.hang.lock().unwrap() = true;
    let settings = Settings { redial_after: Some(EVERY), ..Settings::peer() };
    let channel = Channel::new(world.pipes.clone(), world.clock.clone(), server(), settings);
    let call = tokio::spawn(async move { HealthClient::new(channel).check(ask("")).await });
    settle().await;
    call
}

async fn pass(world: &World, time: Duration) {
    world.still.advance(time);
    settle().await;
}

#[tokio::test]
async fn a_later_dial_gets_through_where_earlier_ones_hang() {
    let world = World::new();
    let _server = world.serve().await;
    let call = waiting_call(&world).await;
    pass(&world, EVERY).await;
    assert_eq!(world.connects(), 2);
    *world.pipes.hang.lock().unwrap() = false;
    pass(&world, EVERY).await;
    assert_eq!(world.connects(), 3);
    call.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_slow_first_dial_gets_through_beside_later_ones() {
    let world = World::new();
    let _server = world.serve().await;
    let (answer, slow) = oneshot::channel();
    *world.pipes.slow.lock().unwrap() = Some(slow);
    let call = waiting_call(&world).await;
    pass(&world, EVERY).await;
    pass(&world, EVERY).await;
    assert_eq!((world.connects(), call.is_finished()), (3, false));
    answer.send(()).expect("the first connection attempt must still be pending");
    call.await.unwrap().unwrap();
}

#[tokio::test]
async fn all_dials_end_at_the_first_dials_timeout() {
    let world = World::new();
    let call = waiting_call(&world).await;
    for _ in 0..Settings::peer().connect_timeout.as_secs() {
        assert!(!call.is_finished());
        pass(&world, EVERY).await;
    }
    let error = call.await.unwrap().unwrap_err();
    assert_eq!(error.message(), "connect to 10.0.0.1:2379: timed out");
    pass(&world, EVERY).await;
    assert_eq!(world.connects(), 5);
}
