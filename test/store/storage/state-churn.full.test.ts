import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { churn } from './churn.js'

const BATCHES = 100_000

/** A stress test of the read barrier on real LevelDB; gc.slow.test.ts tests its rule directly. */
test(`garbage-collecting ${BATCHES} batches under constant reads neither loses nor resurrects a key`, async () => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-churn-'))
  try {
    const checks: { batches: number; collected: number; reads: number }[] = []
    const lost = await churn({
      directory: join(directory, 'state'),
      batches: BATCHES,
      keys: 1_000,
      writeBufferBytes: 1024 * 1024,
      checkEvery: 5_000,
      onCheck: (checked) => checks.push(checked),
    })
    expect(lost).toBe(0)
    const last = checks.at(-1)!
    expect(last.batches).toBe(BATCHES)
    // The test is meaningful only if there was something to collect and to read. How much depends on the speed of the
    // machine.
    expect(last.collected).toBeGreaterThan(BATCHES / 20)
    expect(last.reads).toBeGreaterThan(100)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
})
