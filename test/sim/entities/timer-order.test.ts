import { expect, it } from 'vitest'
import { compareTimers, delays, type Firing, hostedFirings, plainFirings, type Rule } from './timers.js'

const BILLING: Rule[] = [
  ['start', 'bill', 1_000],
  ['start', 'end', 3_500],
  ['bill', 'bill', 1_000],
  ['end', 'bill', null],
]

it.each(delays)('a bill is due three times before its end, after %s', async (delay) => {
  const [fired] = (await hostedFirings([BILLING], delay, 4_000)) as Firing[][]
  expect(fired!.map(([name]) => name)).toEqual(['start', 'bill', 'bill', 'bill', 'end'])
})

it('timers catch up over several batches, and in order', async () => {
  const rules = BILLING.map(([after, name, inMs]): Rule => [after, name, name === 'bill' && inMs ? 10 : inMs])
  expect(await hostedFirings([rules], 'a crash', 4_000)).toEqual([plainFirings(rules)])
})

it.each(delays)('random programs fire their timers like a plain loop, after %s', async (delay) => {
  expect(await compareTimers(1, delay)).toBeNull()
})
