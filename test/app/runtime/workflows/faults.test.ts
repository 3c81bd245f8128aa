import { describe, expect, it } from 'vitest'
import { graph, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { expensive } from '../../../support/cases.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { Wallet, withHost } from './fixtures.js'

const echo = task('echo', (_, value: unknown) => value)
const other = workflow('other', async () => {})
const nothing = () => {}
let draws = 0
/** Unlike `Math.random`, this is not watched, so only a replay can expose it. */
const unseenRandom = () => draws++

/** `io` stands for `fetch` and any other promise that is not a step. */
type Mistake = (ctx: WorkflowContext<unknown>, io: () => Promise<void>) => Promise<unknown>

const mistakes: [string, Mistake, RegExp][] = [
  ['awaits I/O', (_, io) => io(), /waits for something that is not a step.*ctx.step.*ctx.sleep/],
  [
    'awaits I/O between two steps',
    async (ctx, io) => {
      await ctx.run(echo, 1)
      await io()
      await ctx.run(echo, 2)
    },
    /waits for something that is not a step/,
  ],
  [
    'awaits I/O beside an inline step',
    (ctx, io) => Promise.all([ctx.step('slow', () => io().then(io)), io().then(() => ctx.run(echo, 1))]),
    /used ctx.run\(echo\) after awaiting something that is not a step/,
  ],
  [
    'awaits I/O beside a timer',
    (ctx, io) => Promise.all([ctx.sleep('nap', '1s'), io()]),
    /waits for something that is not a step/,
  ],
  ['sets a real timer', () => new Promise((resolve) => setTimeout(resolve, 1)), /setTimeout.*ctx.sleep/],
  ['starts a step inside a step', (ctx) => ctx.step('outer', () => ctx.step('inner', nothing)), /ctx.step\('inner'\)/],
  ['names a step at random', (ctx) => ctx.step(`${unseenRandom()}`, nothing), /diverged at its start/],
  ['passes a random argument', (ctx) => ctx.run(echo, unseenRandom()), /the task echo with other arguments/],
  [
    'assigns a variable inside a step',
    async (ctx) => {
      let total = 0
      await ctx.step('count', () => {
        total = 5
      })
      return total
    },
    /a replay returns another value/,
  ],
  [
    'assigns a variable inside a step, and reads it after a sleep',
    async (ctx) => {
      let total = 0
      await ctx.step('count', () => {
        total = 5
      })
      await ctx.sleep('pause', '1s')
      return total
    },
    /a replay returns another value/,
  ],
  ['returns a random value', async () => unseenRandom(), /returns another value.*a random value/],
  ['gives a step an empty name', (ctx) => ctx.step('', nothing), /ctx.step\(''\).*a non-empty string/],
  [
    'sleeps without a name',
    (ctx) => (ctx.sleep as (duration: string) => Promise<void>)('1s'),
    /ctx.sleep\('1s'\).*follows the name/,
  ],
  ['gives an invalid duration', (ctx) => ctx.sleep('nap', 'soon' as never), /ctx.sleep\('nap'\).*soon/],
  [
    'gives an unknown option',
    (ctx) => ctx.step('a', { isolated: true } as never, nothing),
    /ctx.step\('a'\).*isolated/,
  ],
  [
    'passes a promise as an argument',
    (ctx) => ctx.run(echo, ctx.run(echo, 1)),
    /ctx.run\(echo\).*has not been awaited/,
  ],
  ['runs a function as a task', (ctx) => ctx.run(other as never), /start it with ctx.child/],
  ['calls an entity without an id', (ctx) => ctx.call(Wallet, '').add(1), /ctx.call.*the id of the wallet/],
  ['maps over something else than an array', (ctx) => ctx.map(other, 5 as never), /ctx.map.*an array/],
  ['returns what cannot be stored', async () => nothing, /the result can't be stored/],
  [
    'compensates a step after it has started',
    async (ctx) => {
      const step = ctx.run(echo, 1)
      await step
      await step.compensate((undo) => undo.run(echo))
    },
    /compensate of echo.*before any await/,
  ],
  ['gives a compensation that declares nothing', (ctx) => ctx.run(echo, 1).compensate(nothing), /must declare/],
  [
    'does not return continueAsNew',
    async (ctx) => {
      ctx.continueAsNew(1)
    },
    /without returning it/,
  ],
  [
    'awaits a step in a finally block around continueAsNew',
    async (ctx) => {
      try {
        return ctx.continueAsNew(1)
      } finally {
        await ctx.run(echo, 1)
      }
    },
    /put that after any try statement whose finally block awaits a step/,
  ],
  [
    'abandons a wait for a signal',
    async (ctx) => {
      for (;;) await Promise.race([ctx.waitForSignal('message'), ctx.sleep('poll', 10)])
    },
    /waitForSignal\('message'\).*still open/,
  ],
  [
    'opens over 1,000 steps',
    (ctx) => Promise.all(upTo(1_001).map(() => ctx.sleep('nap', 1))),
    /nap#1001.*1001 open steps.*ctx.map/,
  ],
  [
    'opens commands with over 512 KiB of arguments',
    (ctx) => Promise.all(upTo(20).map(() => ctx.call(Wallet, 'ann').add('x'.repeat(60_000) as never))),
    /with the step wallet.add#\d+, .*bytes/,
  ],
]

describe('a function becomes stuck, and cannot catch that, if it', () => {
  expensive(it).each(mistakes)('%s', (_, mistake, message) =>
    withHost([echo, other, Wallet], async ({ app, cluster, addHost }) => {
      const careless = workflow('careless', async (ctx, _: unknown) => {
        try {
          return await mistake(ctx, () => cluster.clock.sleep(100))
        } catch (error) {
          if ((error as Error).name === 'RealTimeError') throw error
          return 'caught'
        }
      })
      await addHost([careless])
      const error = await errorOf(app.invoke(careless, null))
      expect(error).toMatch(/^STUCK/)
      expect(error).toMatch(message)
    }),
  )

  it('tosses a coin', () => {
    let tosses = 0
    const gambler = workflow('gambler', async (ctx) => {
      // The first replays agree with the original, as they may by chance.
      tosses++
      await ctx.step(tosses < 4 ? 'heads' : 'tails', nothing)
    })
    return withHost([gambler], async ({ app }) => {
      expect(await errorOf(app.invoke(gambler))).toMatch(/^STUCK.*has the inline step heads, but .* step tails/)
    })
  })
})

describe('an operation that does not apply is rejected:', () => {
  const waiter = workflow('waiter', (ctx) => ctx.waitForSignal('go'))
  const flow = graph('graph', () => {})

  it.each([
    ['override', /^INVALID_STATE.*use restart/],
    ['complete', /^INVALID_STATE.*cannot be completed manually/],
  ] as const)('%s on a function', (operation, expected) =>
    withHost([waiter], async ({ app }) => {
      const run = await app.start(waiter)
      expect(await errorOf(run[operation]('function', 1))).toMatch(expected)
    }),
  )

  it('journal on a graph', () =>
    withHost([flow], async ({ app }) => {
      expect(await errorOf((await app.start(flow)).journal())).toMatch(/^INVALID_STATE.*has no journal/)
    }))

  it('w.run of a function', () =>
    withHost([waiter], async ({ app }) => {
      const confused = graph('confused', (w) => w.run(waiter as never))
      expect(await errorOf(app.start(confused))).toMatch(/^INVALID_ARGUMENT.*start it with w.child/)
    }))
})
