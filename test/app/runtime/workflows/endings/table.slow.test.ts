/** Ends runs in every way while they hold a message from every kind of sender, and finds out what became of that message. */
import { expect, it } from 'vitest'
import {
  type App,
  entity,
  graph,
  type IdReuse,
  NonRetryableError,
  type Run,
  task,
  type Workflow,
  workflow,
} from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { PRODUCTION, type Scenario, withHost } from '../fixtures.js'
import { Ledger, shownSignalsOf } from './fixtures.js'

/** All runs end at about this time, and those with a `runTimeout` by themselves. */
const END_MS = 8_000
const OWNER = 'ann'
const MESSAGE = { name: 'message', data: 'hello' }

interface Input {
  readonly id: string
  /** Only a run that is `first` ignores the message. */
  readonly role: 'first' | 'next round' | 'successor'
}

const obey = task('obey', (_, order: unknown, ..._others: unknown[]) => {
  if (order === 'fail') throw new NonRetryableError('told to fail')
})

function defineFunction(name: string, options: object): Workflow<Input> {
  return workflow(name, { shards: 1, ...options }, async (ctx, { id, role }: Input): Promise<unknown> => {
    const ledger = ctx.call(Ledger, id)
    if (role !== 'first') {
      ctx.onUpdate('message', (text) => ledger.add(`${role} reads ${text}`))
      const text = await ctx.waitForSignal('message', { timeout: '1s' })
      return text === undefined ? undefined : ledger.add(`${role} reads ${text}`)
    }
    const order = await ctx.waitForSignal('end')
    if (order === 'continue') return ctx.continueAsNew({ id, role: 'next round' })
    if (order === 'get stuck') return ctx.run(obey, 'fail')
    if (order === 'fail slowly') void ctx.nonCancellable(() => ctx.sleep('cleanup', '20s'))
    if (order !== 'return') throw new NonRetryableError('told to fail')
    return 'done'
  })
}

function defineGraph(name: string, options: object): Workflow<Input> {
  return graph(name, { shards: 1, onFailure: 'fail', ...options }, (w, { id, role }: Input) => {
    const text = w.waitForSignal('message')
    if (role === 'first') return w.run(obey, text, w.run(obey, w.waitForSignal('end')))
    return w.call(Ledger, id).add(`${role} reads`, text)
  })
}

const KINDS = {
  function: { plain: defineFunction('function', {}), timed: defineFunction('timed-function', { runTimeout: END_MS }) },
  graph: { plain: defineGraph('graph', {}), timed: defineGraph('timed-graph', { runTimeout: END_MS }) },
}
const WORKFLOWS = Object.values(KINDS).flatMap((kind) => Object.values(kind))

/** A cell's run. It names its workflow, because it is passed to entities and runs. */
interface Target {
  readonly type: string
  readonly id: string
}

const workflowOf = ({ type }: Target) => WORKFLOWS.find((each) => each.type === type)!
const successorOf = ({ id }: Target): Input => ({ id, role: 'successor' })
const optionsWith = (reuseId: IdReuse) => ({ withSignal: MESSAGE, reuseId, owner: OWNER })

const Relay = entity(
  'relay',
  { shards: 1, initialState: () => ({}), events: {} },
  {
    commands: {
      signal: (ctx, to: Target) => ctx.send(workflowOf(to), to.id).signal('message', 'hello'),
      start: (ctx, to: Target) => ctx.send(workflowOf(to), to.id).start(successorOf(to), optionsWith('ifEnded')),
    },
  },
)
const signaller = workflow('signaller', { shards: 1 }, (ctx, to: Target) =>
  ctx.send(workflowOf(to), to.id).signal('message', 'hello'),
)
const starter = workflow('starter', { shards: 1 }, (ctx, to: Target) =>
  ctx.send(workflowOf(to), to.id).start(successorOf(to), optionsWith('ifEnded')),
)

interface Sender {
  readonly reuseId?: IdReuse
  send(app: App, to: Target): Promise<unknown>
}

const startWith = (reuseId: IdReuse): Sender => ({
  reuseId,
  send: (app, to) => app.start(workflowOf(to), successorOf(to), { id: to.id, ...optionsWith(reuseId) }),
})

const SENDERS: Record<string, Sender> = {
  signal: { send: (app, { type, id }) => app.getRun(type, id).signal('message', 'hello') },
  'start with never': startWith('never'),
  'start with ifEnded': startWith('ifEnded'),
  'start with ifFailed': startWith('ifFailed'),
  'signal of an entity': { send: (app, to) => app.entity(Relay, to.id).signal(to) },
  'start of an entity': { reuseId: 'ifEnded', send: (app, to) => app.entity(Relay, to.id).start(to) },
  'signal of a run': { send: (app, to) => app.invoke(signaller, to) },
  'start of a run': { reuseId: 'ifEnded', send: (app, to) => app.invoke(starter, to) },
  update: { send: (app, { type, id }) => app.getRun(type, id).update('message', 'hello', { timeout: '2m' }) },
}

interface Ending {
  /** The policies under which the message goes to a successor. */
  readonly passesOn: readonly IdReuse[]
  readonly isForGraphs?: true
  end(run: Run): Promise<unknown>
}

const ENDINGS: Record<string, Ending> = {
  return: { passesOn: ['ifEnded'], end: (run) => run.signal('end', 'return') },
  failure: { passesOn: ['ifEnded', 'ifFailed'], isForGraphs: true, end: (run) => run.signal('end', 'fail') },
  timeout: { passesOn: ['ifEnded', 'ifFailed'], isForGraphs: true, end: async () => {} },
  cancel: { passesOn: [], isForGraphs: true, end: (run) => run.cancel() },
  terminate: { passesOn: [], isForGraphs: true, end: (run) => run.terminate() },
  continueAsNew: { passesOn: [], end: (run) => run.signal('end', 'continue') },
  'cancel of a failing run': {
    passesOn: [],
    async end(run) {
      await run.signal('end', 'fail slowly')
      while ((await run.describe()).endingAs === undefined) await errorOf(run.result({ timeout: '1s' }))
      await run.cancel()
    },
  },
  'complete of a stuck step': {
    passesOn: ['ifEnded'],
    async end(run) {
      await run.signal('end', 'get stuck')
      await errorOf(run.result({ timeout: '1m' }))
      await run.complete('obey')
    },
  },
}

function expectedFate(ending: string, sender: string): string {
  if (ending === 'continueAsNew') return 'next round reads hello'
  if (sender === 'update') return 'refused, shown hello'
  const { reuseId = 'never' } = SENDERS[sender]!
  return ENDINGS[ending]!.passesOn.includes(reuseId) ? 'successor reads hello' : 'shown hello'
}

/** Sends the message, ends the run, and then reuses its id, which must not hide the message. */
async function fateOf(
  { app, cluster }: Scenario,
  target: Target,
  { send }: Sender,
  end: (run: Run) => Promise<unknown>,
) {
  const { id } = target
  const start = (reuseId: IdReuse) =>
    app.start(workflowOf(target), { id, role: 'first' }, { id, owner: OWNER, reuseId })
  await start('never')
  const run = app.getRun(target.type, id)
  const [error] = await Promise.all([errorOf(send(app, target)), end(run)])
  await cluster.clock.sleep('30s')
  await start('ifEnded')
  const entries = await app.entity(Ledger, id).query('entries')
  const shown = (await shownSignalsOf(run)).map((value) => `shown ${value}`)
  const refusal = error === 'no error' ? [] : [error.startsWith('FINISHED') ? 'refused' : error]
  return [...refusal, ...shown, entries.join(' ')].filter(Boolean).join(', ')
}

it.each([
  ['function', 'without a crash', undefined],
  ['function', 'if the host crashes as the runs end', 30],
  ['function', 'if the host crashes as the successors start', 70],
  ['graph', 'without a crash', undefined],
  ['graph', 'if the host crashes as the runs end', 30],
] as const)('the end of a %s loses no message, %s', (kind, _, crashMs) =>
  withHost(
    [...WORKFLOWS, obey, Ledger, Relay, signaller, starter],
    async (scenario) => {
      const { cluster, hosts } = scenario
      const endings = Object.keys(ENDINGS).filter((name) => kind === 'function' || ENDINGS[name]!.isForGraphs)
      const senders = Object.keys(SENDERS).filter((name) => kind === 'function' || name !== 'update')
      const cells = senders.flatMap((sender) =>
        endings.map((ending) => ({ ending, sender, id: `${ending}, ${sender}` })),
      )
      const endsAt = cluster.clock.sleep(END_MS)
      const crash = crashMs && endsAt.then(() => cluster.clock.sleep(crashMs)).then(() => hosts[0]!.restart())
      // The runs end a millisecond apart, so the crash finds them at all stages.
      const fates = cells.map(async ({ ending, sender, id }, delayMs) => {
        const { type } = KINDS[kind][ending === 'timeout' ? 'timed' : 'plain']
        const end = (run: Run) => endsAt.then(() => cluster.clock.sleep(delayMs)).then(() => ENDINGS[ending]!.end(run))
        return `${id}: ${await fateOf(scenario, { type, id }, SENDERS[sender]!, end)}`
      })
      const expected = cells.map(({ ending, sender, id }) => `${id}: ${expectedFate(ending, sender)}`)
      expect(await Promise.all(fates)).toEqual(expected)
      await crash
    },
    PRODUCTION,
  ),
)
