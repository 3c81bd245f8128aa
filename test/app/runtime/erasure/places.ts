/** Every place where an app stores a user's data. A feature that adds rows adds a place here. */
import { z } from 'zod'
import {
  type App,
  type ConsumerOptions,
  consumer,
  entity,
  fn,
  graph,
  limit,
  RejectedError,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { RunHandle } from '../../../../src/app/runtime/caller/run.js'
import { recordBlockedJob } from '../../../../src/app/runtime/drivers/runs/blocked-jobs.js'
import { errorOf, type Fixture, take, upTo } from '../entities/fixtures.js'
import { join } from '../entities/presence-fixture.js'
import { MARKER } from './search.js'

export const RETENTION_MS = 40_000
export const LIMITS = { timerIndexPeriodMs: 2_000, idempotencyRecordMs: 10_000 }
const SETTINGS = { shards: 1, retention: RETENTION_MS }
const LARGE = MARKER.repeat(90_000)
const model = {
  ...SETTINGS,
  initialState: () => ({ names: [] as string[] }),
  events: {
    added: (state: { names: string[] }, name: string) => void state.names.push(name),
    forgot(state: { names: string[] }, name: string) {
      state.names = state.names.filter((each) => each !== name)
    },
  },
}

const Sink = entity('sink', model, {
  commands: {
    take(_, _text: string) {},
    refuse(_, _text: string): void {
      throw new RejectedError('NO')
    },
  },
})

export const Book = entity('book', model, {
  commands: {
    add: (ctx, name: string) => ctx.emit('added', name),
    forget(ctx, name: string) {
      ctx.emit('forgot', name)
      ctx.cancelTimer(`remind:${name}`)
    },
    echo: (_, text: string) => text,
    reject(_, text: string): void {
      throw new RejectedError('NO', text)
    },
    fail(_, text: string): void {
      throw new Error(text)
    },
    remind: (ctx, name: string, delayMs: number) => ctx.setTimer(`remind:${name}`, delayMs),
    tell(ctx, command: 'take' | 'refuse', texts: string[]) {
      for (const text of texts) ctx.send(Sink, 's')[command](text)
    },
    close: (ctx) => ctx.delete(),
  },
  timers: {
    remind(_, name) {
      throw new Error(`cannot reach ${name}`)
    },
  },
  views: { names: (state) => state.names },
})

const Listed = entity(
  'listed',
  { ...model, indexes: { byName: { on: ['names'] } } },
  {
    createdBy: 'any',
    commands: {
      add: (ctx, name: string) => ctx.emit('added', name),
      forget: (ctx, name: string) => ctx.emit('forgot', name),
    },
  },
)

const Room = entity('room', model, {
  commands: {
    add: (ctx, name: string) => ctx.emit('added', name),
    forget: (ctx, name: string) => ctx.emit('forgot', name),
  },
  live: {
    input: z.string(),
    initialState: () => ({ names: '' }),
    tick(ctx, world) {
      world.names = ctx.state.names.join()
    },
    views: {},
  },
})

export interface Place {
  readonly modules: object[]
  /** Matches a row that has the marker after `store`, which shows that the case reaches its place. */
  readonly row: RegExp
  store(fixture: Fixture): Promise<unknown>
  /** What the app or an operator does to stop using the data. */
  forget?(fixture: Fixture): Promise<unknown>
  erase(app: App): Promise<unknown>
  /** Set if the guide says that only an erasure removes it. */
  readonly outlivesRetention?: true
}

const bookOf = (app: App, id = 'b') => app.entity(Book, id)
type BookHandle = ReturnType<typeof bookOf>

function inBook(row: RegExp, store: (book: BookHandle, fixture: Fixture) => Promise<unknown>): Place {
  return {
    modules: [Book, Sink],
    row,
    store: (fixture) => store(bookOf(fixture.app), fixture),
    forget: ({ app }) => bookOf(app).forget(MARKER),
    erase: (app) => app.eraseHistory(Book, 'b'),
  }
}

/** The marker is the id of an entity that is then deleted. */
function inId(row: RegExp, store: (book: BookHandle, fixture: Fixture) => Promise<unknown>): Place {
  return {
    modules: [Book],
    row,
    store: (fixture) => store(bookOf(fixture.app, MARKER), fixture),
    forget: ({ app }) => bookOf(app, MARKER).close(),
    erase: (app) => app.eraseHistory(Book, MARKER),
  }
}

function inRoom(row: RegExp, caller: string, name: string): Place {
  return {
    modules: [Room],
    row,
    async store({ app, cluster }) {
      await app.entity(Room, 'a').add(name)
      const lease = join(app, caller)
      await cluster.clock.sleep('2s')
      lease.release()
    },
    async forget({ app, cluster }) {
      await app.entity(Room, 'a').forget(name)
      const lease = join(app, 'bob')
      await cluster.clock.sleep('1s')
      lease.release()
      await cluster.clock.sleep('11s')
    },
    erase: (app) => app.eraseHistory(Room, 'a'),
  }
}

const echo = task('echo', (_, text: string) => text)
const leaf = fn('leaf', SETTINGS, (_, text: string) => text.length)
const bigLeaf = fn('big-leaf', SETTINGS, () => LARGE)
const branch = workflow('branch', SETTINGS, (ctx, text: string) => ctx.child(leaf, text))
const briefBranch = workflow('brief', { shards: 1, retention: '1s' }, (ctx, text: string) => ctx.child(leaf, text))
const picky = graph('picky', SETTINGS, (_, text: string): void => {
  throw new Error(`not ${text}`)
})
const runOf = (app: App) => app.getRun('job', 'r')

/** `drive` must start the run `r` of the workflow `job`. */
function inRun(
  row: RegExp,
  body: (ctx: WorkflowContext<unknown>, input: unknown) => Promise<unknown>,
  drive = (app: App): Promise<unknown> => app.start('job', null, { id: 'r' }),
): Place {
  return {
    modules: [workflow('job', SETTINGS, body), echo, leaf, bigLeaf, branch, briefBranch, picky, Book, perUser],
    row,
    store: ({ app }) => drive(app).then(() => errorOf(runOf(app).result())),
    forget: ({ app }) => errorOf(runOf(app).terminate()),
    erase: (app) => runOf(app).delete(),
  }
}

const nothing = async () => {}
const startWith =
  (input: unknown, options = {}) =>
  (app: App) =>
    app.start('job', input, { id: 'r', ...options })
const startThen = (action: (run: ReturnType<typeof runOf>) => Promise<unknown>) => (app: App) =>
  startWith(null)(app).then(() => action(runOf(app)))

const READER = { source: Book, partitions: 1, maxAttempts: 1 } satisfies ConsumerOptions<unknown>
const mirror = consumer('mirror', { ...READER, batch: { linger: 500 } }, (commits, ctx) => {
  for (const [name, data] of commits.flatMap(({ events }) => events)) {
    if (name === 'added') ctx.put([data], true)
    else ctx.delete([data])
  }
})
export const broken = consumer('broken', READER, () => {
  throw new Error('a bug')
})
const perUser = limit('per-user', { concurrency: 1, perKey: true })

export const PLACES: Record<string, Place> = {
  'the last event': inBook(/b\/-1$/, (book) => book.forget(MARKER)),
  'a snapshot': inBook(/state$/, (book) => book.add(MARKER)),
  'a long log': inBook(/b\/-1200$/, (book) => Promise.all(upTo(1_200).map(() => book.echo(MARKER)))),
  'a reply': inBook(/b\/-1$/, (book) => book.echo(MARKER)),
  'a rejection': inBook(/b\/-1$/, (book) => errorOf(book.reject(MARKER))),
  'the error of a command': inBook(/b\/-1$/, (book) => errorOf(book.fail(MARKER))),
  'the name of a caller': inBook(/b\/-1$/, (book) => book.as(MARKER).add('x')),
  'an idempotency key': inBook(/b\/-1$/, (book, { app }) =>
    book.withOptions({ idempotencyKey: `${MARKER}@${app.nowMs()}` }).add('x'),
  ),
  'an idempotency record': inBook(/idempotency/, (book) => book.withOptions({ idempotencyKey: 'k' }).echo(MARKER)),
  'a timer': inBook(/state$/, (book) => book.remind(MARKER, 3_600_000)),
  'the problem of a failing timer': inBook(/failures/, (book) => book.remind(MARKER, 1)),
  'a delivered message': inBook(/state$/, (book) => book.tell('take', [MARKER])),
  'a large outbox': {
    ...inBook(/outbox/, (book) => book.tell('take', Array(20).fill(MARKER.repeat(500)))),
    modules: [Book],
    forget: ({ app }) => app.discardWaitingMessages(Book, 'b', { to: 'sink' }),
  },
  'a dead letter': {
    ...inBook(/deadLetters/, (book) => book.tell('refuse', [MARKER])),
    forget: async ({ app }) => app.discardDeadLetter((await take(1, app.listDeadLetters(Book)))[0]!.id),
  },
  'the rows of a consumer': { ...inBook(/mirror.*rows/, (book) => book.add(MARKER)), modules: [Book, mirror] },
  'the dead letter of a consumer': {
    ...inBook(/failedCommits/, (book) => book.forget(MARKER)),
    modules: [Book, broken],
    forget: ({ app }) => app.consumer(broken).skip('b', 1),
  },
  'an index entry': {
    modules: [Listed],
    row: /index/,
    store: ({ app }) => app.entity(Listed, 'a').add(MARKER),
    forget: ({ app }) => app.entity(Listed, 'a').forget(MARKER),
    erase: (app) => app.eraseHistory(Listed, 'a'),
  },
  'the id in an index entry': {
    modules: [Listed],
    row: /entries/,
    store: ({ app }) => app.entity(Listed, MARKER).add('x'),
    forget: ({ app }) => app.deleteEntity(Listed, MARKER),
    erase: (app) => app.eraseHistory(Listed, MARKER),
  },
  'the state in the dead letter of a consumer': {
    ...inBook(/failedCommits.*state/, (book) => book.add(MARKER)),
    modules: [Book, consumer('broken', { ...READER, withState: true }, () => Promise.reject(new Error('a bug')))],
    forget: async ({ app, cluster }) => {
      await Promise.all([bookOf(app).forget(MARKER), cluster.clock.sleep('2s')])
      await app.consumer(broken).skip('b', 2)
    },
  },
  'the id of an entity': inId(/retention/, (book) => book.remind('bob', 3_600_000)),
  'the id in an idempotency record': inId(/idempotency/, (book) => book.withOptions({ idempotencyKey: 'k' }).add('x')),
  'a quarantine': inId(/0\/ann@example.org$/, async (book, { cluster }) => {
    const suspension = { reason: 'a loop', quarantined: [{ handler: 'the command echo', hash: 'x' }] }
    await cluster.db.put(keys.entity({ shard: { app: 'test', type: 'book', number: 0 }, id: MARKER }), suspension, {
      codec: 'msgpack',
    })
    await book.add('x')
  }),
  presence: inRoom(/a\/-2$/, MARKER, 'x'),
  'a live checkpoint': {
    ...inRoom(/live\/a$/, 'bob', MARKER),
    forget: ({ app }) => app.deleteEntity(Room, 'a'),
  },
  'the origin of a live state': { ...inRoom(/origin$/, 'bob', MARKER), outlivesRetention: true },

  'the input of a run': inRun(/r\/-1$/, nothing, startWith(MARKER)),
  'the result of a run': inRun(/job/, async () => MARKER),
  'the error of a run': inRun(/job/, () => Promise.reject(new Error(MARKER))),
  'the owner and fairness key': inRun(/job/, nothing, startWith(null, { owner: MARKER, fairnessKey: MARKER })),
  'a label': inRun(/label/, (ctx) => ctx.child(leaf, 'x'), startWith(null, { labels: { user: MARKER } })),
  'the key of a queue': {
    ...inRun(/queue/, nothing),
    modules: [workflow('job', { ...SETTINGS, queue: () => MARKER }, (ctx) => ctx.waitForSignal('never'))],
    // Only a run that waits has a row in the index.
    store: ({ app }) => app.start('job', null, { id: 'first' }).then(() => app.start('job', null, { id: 'r' })),
    forget: ({ app }) => app.listRuns({ workflow: 'job' }).terminate(),
    erase: (app) => app.listRuns({ workflow: 'job' }).delete(),
  },
  'a journal': inRun(/journal/, async (ctx) => void (await ctx.run(echo, MARKER))),
  'a long journal': inRun(/journal/, async (ctx) => {
    for (const step of upTo(1_000)) await ctx.step(`step ${step}`, () => MARKER)
  }),
  'an earlier round': inRun(/journal/, async (ctx, isLast) => {
    if (isLast) return
    await ctx.step('read', () => MARKER)
    await ctx.sleep('nap', 1)
    return ctx.continueAsNew(true)
  }),
  'the result of a transaction': inRun(/journal/, (ctx) => ctx.transaction('read', () => MARKER)),
  'the progress of a task': inRun(/job/, (ctx) =>
    ctx.step('work', ({ attempt, progress }) => {
      progress(MARKER)
      if (attempt === 1) throw new Error('again')
    }),
  ),
  'an output stream': inRun(/output/, (ctx) => ctx.step('say', ({ write }) => write(MARKER))),
  'a published value': inRun(/job/, async (ctx) => ctx.publish('who', MARKER)),
  'an unread signal': inRun(
    /job/,
    (ctx) => ctx.sleep('nap', 500),
    startThen((run) => run.signal('who', MARKER)),
  ),
  'the answer to an update': inRun(
    /answers/,
    async (ctx) => {
      ctx.onUpdate('who', () => MARKER)
      await ctx.sleep('nap', 500)
    },
    startThen((run) => run.update('who')),
  ),
  'a large input': inRun(/values/, nothing, startWith(LARGE)),
  'a large result': inRun(/values/, async () => LARGE),
  'the large result of a child': inRun(/values/, async (ctx) => void (await ctx.child(bigLeaf, undefined))),
  'a grandchild': inRun(/leaf/, (ctx) => ctx.child(branch, MARKER)),
  'a grandchild whose parent has expired': inRun(/leaf/, async (ctx) => {
    await ctx.child(briefBranch, MARKER)
    await ctx.sleep('nap', '6s')
  }),
  'a child whose input was refused': inRun(/job/, (ctx) => ctx.child(picky, MARKER).catch(() => {})),
  'a child with a chosen id': inRun(/leaf/, (ctx) => ctx.child(leaf, 'x', { id: MARKER })),
  'the items of a map': inRun(/leaf/, (ctx) => ctx.map(leaf, Array(40).fill(MARKER))),
  'the receipt of a command': {
    ...inRun(/book/, (ctx) => ctx.call(Book, 'b').echo(MARKER)),
    erase: (app) => Promise.all([runOf(app).delete(), app.eraseHistory(Book, 'b')]),
  },
  'a graph': { ...inRun(/job/, nothing), modules: [graph('job', SETTINGS, (w) => w.run(echo, MARKER)), echo] },
  'a replaced run': inRun(
    /job/,
    async (ctx, text) => text && ctx.step('say', ({ write }) => write(text)),
    (app) => app.invoke('job', MARKER, { id: 'r' }).then(() => startWith(null, { reuseId: 'ifEnded' })(app)),
  ),
  'a signal that a replaced run has left unread': inRun(/job/, nothing, async (app) => {
    await app.invoke('job', null, { id: 'r', withSignal: { name: 'unread', data: MARKER } })
    await startWith(null, { reuseId: 'ifEnded' })(app)
  }),
  'a signal that a missing run has rejected': {
    ...inRun(/job/, nothing),
    store: ({ app }) => errorOf(app.getRun('job', MARKER).signal('who')),
    erase: (app) => app.getRun('job', MARKER).delete(),
  },
  'the id of a run that was started over HTTP, and has blocked a host': {
    modules: [leaf],
    row: /idempotency/,
    async store({ app, cluster }) {
      await (app.getRun('leaf', MARKER) as RunHandle).forClient({ key: { text: 'k' } }).start('x', {})
      const job = { name: `leaf/${MARKER}/1.0.1`, host: 'h', maxAttempts: 1, durationMs: 1, error: 'a loop' }
      await recordBlockedJob(cluster.db, 'test', job)
    },
    erase: (app) => app.getRun(leaf, MARKER).delete(),
  },
}

/** The places that no erasure reaches, because they expire within minutes. */
export const SHORT_LIVED_PLACES: Record<string, Place> = {
  'the key of a limit': inRun(/per-user/, (ctx) => ctx.run(echo.withLimit(perUser.key(MARKER)), 'x')),
}
