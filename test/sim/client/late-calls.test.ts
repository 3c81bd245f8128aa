import { expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { CallOptions, Holdfast } from '../../../src/client/index.js'
import { simulated } from '../../adapters/fixtures.js'

type Action = (db: Holdfast, options: CallOptions) => Promise<unknown>

/** Virtual time stands still while code runs. This makes each reading of the clock later than the one before. */
function letTimePass(db: Holdfast, stepMs: number): void {
  const { clock } = HoldfastClient.coreOf(db)!
  const monotonicMs = clock.monotonicMs.bind(clock)
  let aheadMs = 0
  vi.spyOn(clock, 'monotonicMs').mockImplementation(() => {
    aheadMs += stepMs
    return monotonicMs() + aheadMs
  })
}

it.each<[string, Action]>([
  ['put', (db, options) => db.put('key', 1, options)],
  ['get', (db, options) => db.get('key', options)],
  ['scan', (db, options) => db.scanPage({ prefix: 'key', ...options })],
])(
  'a %s fails if its deadline passes while the client is starting it',
  simulated(async ({ db, clock }, _: string, action: Action) => {
    await db.put('key', 0)
    letTimePass(db, 2)
    const outcome = action(db, { timeout: 1 }).catch(({ code }) => code)
    expect(await Promise.race([outcome, clock.sleep('1s').then(() => 'still pending')])).toBe('DEADLINE_EXCEEDED')
  }),
)
