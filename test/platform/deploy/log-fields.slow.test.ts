// The simulator has no async context, so these tests need a real host.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createApp, entity, fn, graph, type RunningApp, workflow } from '../../../src/app/index.js'
import { currentHandlerScope } from '../../../src/app/process/async-context.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'

const options = { shards: 1 }
const logFields = () => ({ ...currentHandlerScope()?.logFields })
const fail = (): never => {
  throw new Error('on purpose')
}
const inTask = fn('in-task', options, logFields)
const inStep = workflow('in-step', options, (ctx) => ctx.step('read', logFields))
const middle = workflow('middle', options, async (ctx) => [
  await ctx.child(inTask, undefined),
  await ctx.child(inStep, undefined),
])
const top = graph('top', options, (w) => w.child(middle, undefined))
const failingTask = fn('failing-task', options, fail)
const failingFunction = workflow('failing-function', options, async () => fail())

const failingStep = workflow('failing-step', options, (ctx) => ctx.step('fail', fail))
const talking = workflow('talking', options, async (ctx) => {
  ctx.log.info('said by the function')
  await ctx.step('talk', ({ log }) => log.info('said by the step'))
})
const careless = workflow('careless', options, (ctx) =>
  ctx.step('forget', () => void Promise.reject(new Error('lost'))),
)
const deaf = workflow('deaf', options, async () => {})
const talkingGraph = graph('talking-graph', options, (w) => {
  print('printed by the builder')
  return w.child(inTask, undefined)
})
const Ledger = entity(
  'ledger',
  { ...options, initialState: () => ({}), events: { booked: (): void => fail() } },
  {
    createdBy: 'any',
    commands: {
      book(ctx) {
        print(`printed by book of ${ctx.id}`)
        ctx.emit('booked')
      },
    },
  },
)
const booking = workflow('booking', options, (ctx) => ctx.call(Ledger, 'booking').book())
const bookingGraph = graph('booking-graph', options, (w) => w.call(Ledger, 'booking-graph').book())
const bookingByCall = workflow('booking-by-call', options, (ctx) =>
  ctx.step('book', (step) => step.app.entity(Ledger, 'booking-by-call').book()),
)
const parent = workflow('parent', options, (ctx) => ctx.child(booking, undefined))

const lines: { message: string; run?: string; root?: string }[] = []
/** Records a line with the labels that a deployed host would give it. */
function print(message: string): void {
  lines.push({ message, ...logFields() })
}

let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, {
    name: 'shop',
    modules: [
      inTask,
      inStep,
      middle,
      top,
      failingTask,
      failingFunction,
      failingStep,
      talking,
      careless,
      deaf,
      talkingGraph,
      Ledger,
      booking,
      bookingGraph,
      bookingByCall,
      parent,
    ],
    timeout: '1m',
    watchdogTimeout: 0,
    logger: toLeveledLogger({ log: (_, message) => print(message) }),
  })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

it('labels the lines of descendants with their root run', async () => {
  expect(await app.invoke(top, undefined, { id: 'a' })).toMatchObject([
    { run: expect.stringContaining('in-task/$'), root: 'top/a' },
    { run: expect.stringContaining('in-step/$'), root: 'top/a' },
  ])
})

it('labels the lines of a root run with that run alone', async () => {
  expect(await app.invoke(inTask, undefined, { id: 'b' })).toEqual({ run: 'in-task/b', task: 'in-task@1' })
})

/** Each case starts a run of a workflow, and gives a part of the line that this causes. */
const PLACES: [place: string, workflow: string, line: string][] = [
  ['the error of a task', 'failing-task', 'failing-task@1 of failing-task/c failed'],
  ['the error of an inline step', 'failing-step', 'of failing-step/c failed'],
  ['the error of a workflow function', 'failing-function', 'on purpose'],
  ['ctx.log in a workflow function', 'talking', 'said by the function'],
  ['ctx.log in a step', 'talking', 'said by the step'],
  ['a rejection that a step has not awaited', 'careless', 'did not await a promise'],
  ["what a graph's builder prints", 'talking-graph', 'printed by the builder'],
  ['what the command of a command step prints', 'booking', 'printed by book of booking'],
  ['the error of a reducer in a command step', 'booking', 'of ledger/booking failed'],
  ['the error of a reducer in the command step of a graph', 'booking-graph', 'of ledger/booking-graph failed'],
  ['what a command prints that a step has called', 'booking-by-call', 'printed by book of booking-by-call'],
  ['the error of a command that a step has called', 'booking-by-call', 'the command "book" of ledger/booking-by-call'],
  ['the warning that a run is stuck', 'booking', 'the run booking/c is stuck'],
  ['the warning about a signal that nobody has read', 'deaf', 'see holdfast workflow describe deaf/c'],
]

it.each(PLACES)('labels %s with the run', async (_, name, line) => {
  await app.start(name, undefined, { id: 'c', ...(name === 'deaf' && { withSignal: { name: 'unread' } }) })
  const labels = () => lines.filter(({ message }) => message.includes(line)).map(({ run }) => run)
  await expect.poll(labels).toContain(`${name}/c`)
  expect(labels()).not.toContain(undefined)
})

it.each(['of ledger/booking failed', ' is stuck at '])('labels "%s" of a child with its root', async (line) => {
  await app.start(parent, undefined, { id: 'd' })
  await expect
    .poll(() => lines.find(({ message, root }) => message.includes(line) && root === 'parent/d')?.run)
    .toMatch(/^booking\/\$/)
})

it('does not label the error of a command that no run has called', async () => {
  await expect(app.entity(Ledger, 'direct').book()).rejects.toThrow('on purpose')
  const logged = lines.filter(({ message }) => message.includes('direct'))
  expect(logged.map(({ run }) => run)).toEqual([undefined, undefined])
})

it.each(['booking', 'booking-graph'])("describes the frame of a reducer's error in a step of %s", async (name) => {
  const run = await app.start(name, undefined, { id: 'e' })
  await expect(run.result({ timeout: '1m' })).rejects.toThrow('on purpose')
  const failure = (await run.describe()).steps.find(({ type }) => type === 'command')?.failure
  expect(failure?.stack).toMatch(/^ {4}at fail \(.*log-fields.*\n.*booked/)
})
