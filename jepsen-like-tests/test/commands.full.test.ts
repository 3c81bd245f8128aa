import { afterEach, describe, expect, it } from 'vitest'
import { whyNoLoopDisks } from '../faults/loop-disk.js'
import { Scope } from '../runner/command.js'
import { seeded } from '../runner/random.js'
import { PowercutRun } from '../runs/powercut.js'
import { RetryStorm } from '../runs/retry-storm.js'

let scope = new Scope()
afterEach(async () => {
  await scope.close()
  scope = new Scope()
})

const noDisks = await whyNoLoopDisks()

describe('short runs of the black-box commands', () => {
  it('no write is lost or duplicated while one in five replies is dropped', async () => {
    const storm = await RetryStorm.create({ scope, random: seeded(1), callers: 32, percent: 20 })
    storm.start()
    for (let last = 0; last < 100; last = storm.dropped) await expect.poll(() => storm.dropped).toBeGreaterThan(last)
    await storm.finish()
    expect(storm.violations).toEqual([])
  })

  it.skipIf(noDisks !== null)(
    `acknowledged writes survive power cuts of one node and of all nodes${noDisks === null ? '' : ` (${noDisks})`}`,
    async () => {
      const run = await PowercutRun.create({ scope, mebibytes: 512, random: seeded(1) })
      await run.cycle(1, 1)
      await run.cycle(2, 3)
      await run.finish()
      expect(run.violations).toEqual([])
    },
  )
})
