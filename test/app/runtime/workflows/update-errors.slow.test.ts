import { expect, it } from 'vitest'
import { NonRetryableError, RejectedError, workflow } from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { withHost } from './fixtures.js'

class WrongPin extends Error {}

/** Makes three wrong guesses, and returns the answer to the right one after a restart of the host. */
async function answerAfterGuesses(error: unknown): Promise<unknown> {
  const card = workflow('card', { shards: 1 }, async (ctx) => {
    let failures = 0
    ctx.onUpdate('pin', (pin: number) => {
      if (failures >= 3) return 'locked'
      if (pin === 1234) return 'open'
      failures++
      throw error
    })
    await ctx.waitForSignal('end')
  })
  let answer: unknown
  await withHost([card], async ({ app, hosts }) => {
    const run = await app.start(card)
    for (const pin of [1, 2, 3]) expect(await errorOf(run.update('pin', pin))).toMatch(/^(FAILED|WRONG_PIN)/)
    await hosts[0]!.restart()
    answer = await run.update('pin', 1234)
  })
  return answer
}

it.each<[string, unknown]>([
  ['its own error class', new WrongPin()],
  ['an Error', new Error('wrong')],
  ['a string', 'wrong'],
  ['a RejectedError', new RejectedError('WRONG_PIN')],
  ['a NonRetryableError', new NonRetryableError('wrong')],
])('an update that throws %s keeps its changes', async (_, error) => {
  expect(await answerAfterGuesses(error)).toBe('locked')
})

it.each([new TypeError('a'), new ReferenceError('a'), new RangeError('a'), new SyntaxError('a')])(
  'an update that throws a $name is undone',
  async (error) => {
    expect(await answerAfterGuesses(error)).toBe('open')
  },
)
