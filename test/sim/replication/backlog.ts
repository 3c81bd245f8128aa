import { type PlacementFixture, rangeKeys } from './placement-fixture.js'

export const RANGES = 4
/** With these limits, a node needs seconds for what `writeBacklog` has written. */
export const SLOW_SNAPSHOTS = {
  snapshotBytesPerSecondMax: 64 * 1_024,
  logRetainedForFollowersBytes: 1_024,
  stateSyncEveryBytes: 16 * 1_024,
}
export const SLOW_APPENDS = {
  appendBytesMax: 1_024,
  appendMessagesInFlightMax: 1,
  logRetainedForFollowersBytes: 2 ** 30,
}

export async function writeBacklog({ db }: PlacementFixture): Promise<void> {
  for (let round = 0; round < 40; round++)
    await Promise.all(rangeKeys(RANGES).map((key) => db.put(`${key}/${round}`, new Uint8Array(2_000))))
}

/** Runs `body` while four callers write without a pause. */
export async function underLoad({ db }: PlacementFixture, body: () => Promise<void>): Promise<void> {
  let isRunning = true
  const callers = rangeKeys(RANGES).map(async (key) => {
    for (let n = 0; isRunning; n++) await db.put(key, n)
  })
  await body()
  isRunning = false
  await Promise.all(callers)
}
