import { describe, expect, it } from 'vitest'
import { fn } from '../../../src/app/index.js'
import { errorOf, scenario } from '../host/fixtures.js'

const invert = fn('invert', { shards: 1 }, (_, n: number) => {
  if (n === 0) throw new RangeError('division by zero')
  return 1 / n
})

describe('a function', () => {
  it('returns its result, or fails after one attempt', () =>
    scenario({ modules: [invert] }, async ({ app }) => {
      expect(await app.invoke(invert, 4)).toBe(0.25)
      await expect(app.invoke('invert', 0, { timeout: 900 })).rejects.toMatchObject({
        message: 'FAILED: division by zero',
        details: { step: 'invert', name: 'RangeError' },
      })
      expect(await errorOf(app.invoke(invert, 1, { timeout: '1d' }))).toMatch(/^INVALID_ARGUMENT/)
      expect(await app.listRuns({ workflow: invert }).counts()).toMatchObject({ running: 0, completed: 1, failed: 1 })
    }))

  it("can use its host's client, app and logger", () => {
    const outer = fn('outer', { shards: 1 }, async ({ db, app, log }) => {
      await db.put('half', await app.invoke(invert, 2))
      log.info('stored')
      return db.get('half')
    })
    return scenario({ modules: [invert, outer] }, async ({ app }) => {
      expect(await app.invoke(outer)).toBe(0.5)
    })
  })
})
