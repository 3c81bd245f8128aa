// The parts of the app that both releases accept. What differs between their APIs is in app.js and next.js.
import { setTimeout as sleep } from 'node:timers/promises'
import {
  consumer,
  entity,
  expose,
  fn,
  graph,
  limit,
  NonRetryableError,
  RejectedError,
  schedule,
  task,
  workflow,
} from 'holdfast/app'
import { table } from 'holdfast/tables'

const ANYTHING = { '~standard': { version: 1, vendor: 'none', validate: (value) => ({ value }) } }
const RETRY_FOREVER = { maxAttempts: 1_000, backoff: { initial: '10s', factor: 1 } }
const FEW_SHARDS = { shards: 2 }

/** The next release sets this. It stands for the changes of code that come with the upgrade. */
export const release = { isNext: false }

export const customers = table('customers', {
  schema: ANYTHING,
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true }, byCity: { on: ['city'] } },
})

const accountModel = {
  shards: 16,
  initialState: () => ({ balance: 0, total: 0n, byNote: new Map(), recent: [], journal: '', isFrozen: false }),
  events: {
    deposited(state, { amount, note }) {
      state.balance += amount
      state.total += BigInt(amount)
      state.byNote.set(note, (state.byNote.get(note) ?? 0) + amount)
      state.recent = [...state.recent.slice(-49), state.balance]
      state.journal += `${state.balance};`
    },
    frozen(state, isFrozen) {
      state.isFrozen = isFrozen
    },
  },
}

const accountBehavior = {
  schemas: { deposit: [ANYTHING, ANYTHING] },
  commands: {
    deposit(ctx, amount, note = '') {
      if (ctx.state.isFrozen) throw new RejectedError('FROZEN')
      ctx.emit('deposited', { amount, note })
      return { balance: ctx.state.balance }
    },
    freeze: (ctx, isFrozen) => ctx.emit('frozen', isFrozen),
    depositLater: (ctx, note, delay) => ctx.setTimer(`deposit:${note}`, delay),
    pay: (ctx, to, amount) => ctx.send(Account, to).deposit(amount, ctx.id),
    archive: (ctx, amount) => ctx.send(Archive, ctx.id).deposit(amount, ctx.id),
    close: (ctx) => ctx.delete(),
    greet: (ctx) => ctx.send(firstGreeting, ctx.id).start(ctx.id),
    depositInOrder(ctx, amounts) {
      for (const amount of amounts) ctx.send(inOrder, ctx.scopedId(`deposit-${amount}`)).start({ id: ctx.id, amount })
    },
  },
  timers: { deposit: (ctx, note) => ctx.emit('deposited', { amount: 1, note }) },
  views: {
    balance: (state) => state.balance,
    statement: ({ recent, journal }) => ({ recent, journal }),
  },
}

export const Account = entity('account', accountModel, accountBehavior)

const Archive = entity('archive', accountModel, accountBehavior)
const print = task('print', { concurrencyPerHost: 1 }, (_, page) => `page ${page}`)

export function greetingOf(version) {
  return workflow('greeting', { ...FEW_SHARDS, version }, async (_, name) => `version ${version} greets ${name}`)
}
const firstGreeting = greetingOf(1)

/** Only the next release hosts these. Until then, messages to them wait in their outboxes, and tasks in their queue. */
export const unhosted = { Archive, print, firstGreeting }

const ticketModel = {
  ...FEW_SHARDS,
  initialState: () => ({ queue: '' }),
  events: {
    moved(state, queue) {
      state.queue = queue
    },
  },
  indexes: { byQueue: { on: ['queue'] } },
}
export const Ticket = entity('ticket', ticketModel, {
  createdBy: 'any',
  commands: { move: (ctx, queue) => ctx.emit('moved', queue) },
})

export const totals = consumer('totals', { source: Account, partitions: 2, maxAttempts: 1 }, async (batch, ctx) => {
  for (const { id, events } of batch) {
    if (id.startsWith('poison') && !release.isNext) throw new Error('a bug in the consumer')
    for (const [name, data] of events) {
      if (name === 'deposited') ctx.put([id], ((await ctx.get([id])) ?? 0) + data.amount)
    }
  }
})

/** Records the attempt's idempotency key, and returns whether the test has opened the gate. */
async function tryGate(ctx, gate) {
  await ctx.db.put(['work', 'keys', gate, ctx.idempotencyKey], true)
  return (await ctx.db.get(['work', 'gates', gate])) === true
}

export const join = task('join', (_, ...parts) => parts.join(' '))
export const repeat = task('repeat', (_, text, count) => text.repeat(count))

export const retryUntilOpen = task('retry-until-open', RETRY_FOREVER, async (ctx, gate) => {
  if (!(await tryGate(ctx, gate))) throw new Error('the gate is closed')
  return 'passed'
})

export const runUntilOpen = task('run-until-open', { ...RETRY_FOREVER, timeout: '10s' }, async (ctx, gate) => {
  ctx.progress('begun')
  while (!(await tryGate(ctx, gate))) await sleep(5_000, null, { signal: ctx.signal })
  return 'passed'
})

export const failUnlessOpen = task('fail-unless-open', async (ctx, gate) => {
  if (!(await tryGate(ctx, gate))) throw new NonRetryableError('the gate is closed')
  return 'passed'
})

export const charge = task('charge', async (ctx, id) => {
  await ctx.db.put(['work', 'charges', id, ctx.idempotencyKey], true)
})

export const refund = task('refund', RETRY_FOREVER, async (ctx, id) => {
  if (!(await tryGate(ctx, id))) throw new Error('the gate is closed')
  await ctx.db.delete(['work', 'charges', id, ctx.compensates])
})

export const approval = graph('approval', FEW_SHARDS, (w, id) => {
  const before = w.run(join, id, w.restartInput('clause'))
  return w.run(join, before, w.waitForSignal('verdict', { timeout: '1d' }))
})

/** A result of this size is stored apart from its run. */
export const report = graph('report', FEW_SHARDS, (w) => w.run(repeat, w.waitForSignal('letter'), 270_000))

export const nap = graph('nap', FEW_SHARDS, (w, { id, delay }) => w.after(w.sleep(delay)).call(Account, id).deposit(1))
export const retrying = graph('retrying', FEW_SHARDS, (w, gate) => w.run(retryUntilOpen, gate))
export const running = graph('running', FEW_SHARDS, (w, gate) => w.run(runUntilOpen, gate))
export const fragile = graph('fragile', FEW_SHARDS, (w, gate) => w.run(failUnlessOpen, gate))
export const parent = graph('parent', FEW_SHARDS, (w, gate) => w.run(join, 'child', w.child(retrying, gate)))
export const fragileParent = graph('fragile-parent', FEW_SHARDS, (w, gate) => w.child(fragile, gate))
export const fanOut = graph('fan-out', FEW_SHARDS, (w, gates) => w.map(retrying, gates, { concurrency: 2 }))

export const checkout = workflow('checkout', FEW_SHARDS, async (ctx, id) => {
  const invoice = await ctx.step('invoice', async () => 'x'.repeat(2_000_000))
  await ctx.call(Account, id).deposit(1)
  await ctx.waitForSignal('paid')
  await ctx.transaction('open the gate', async (tx) => tx.put(['work', 'gates', id], true))
  return `${invoice.length} ${await ctx.child(fragile, id)}`
})

export const basket = workflow('basket', { ...FEW_SHARDS, updates: { add: { input: ANYTHING } } }, async (ctx) => {
  const items = []
  ctx.onUpdate('add', (item) => items.push(item))
  await ctx.condition(() => items.length === 2)
  return items
})

/** The next release adds a handler. */
export const tipJar = workflow('tip-jar', FEW_SHARDS, async (ctx, id) => {
  let total = 0
  if (release.isNext) ctx.onSignal('double', () => (total *= 2))
  ctx.onSignal('tip', (tip) => (total += tip))
  await ctx.condition(() => total > 0)
  await ctx.call(Account, id).deposit(1)
  await ctx.waitForSignal('close')
  return total
})

/** The next release accepts what the previous one has refused. */
export const seating = workflow('seating', { ...FEW_SHARDS, updates: { book: { input: ANYTHING } } }, async (ctx) => {
  const booked = []
  ctx.onUpdate('book', (seats) => {
    if (seats > (release.isNext ? 50 : 10)) throw new RejectedError('TOO_MANY')
    booked.push(seats)
  })
  await ctx.condition(() => booked.length === 2)
  return booked
})

/** The next release deprecates the patch `tax`. It adds a patch that open runs have passed, and one that they have not. */
export const invoicing = workflow('invoicing', FEW_SHARDS, async (ctx, id) => {
  const lines = []
  if (release.isNext) ctx.deprecatePatch('tax')
  if (release.isNext || ctx.patched('tax', ctx.runId)) lines.push(await ctx.step('tax', () => 'tax'))
  if (release.isNext && ctx.patched('fee', ctx.runId)) lines.push(await ctx.step('fee', () => 'fee'))
  await ctx.call(Account, id).deposit(1)
  await ctx.waitForSignal('send')
  if (release.isNext && ctx.patched('stamp', ctx.runId)) lines.push(await ctx.step('stamp', () => 'stamp'))
  return lines
})

/** A run returns the version of each of its two rounds. Neither version can replay the other's steps. */
export function membershipOf(version) {
  return workflow('membership', { ...FEW_SHARDS, version }, async (ctx, { id, earlier }) => {
    const versions = [...earlier, await ctx.step(`charge of version ${version}`, () => version)]
    await ctx.call(Account, id).deposit(1)
    await ctx.waitForSignal('renew')
    return earlier.length === 0 ? ctx.continueAsNew({ id, earlier: versions }) : versions
  })
}
export const firstMembership = membershipOf(1)

export const single = limit('single', { concurrency: 1 })
export const exclusive = workflow('exclusive', { ...FEW_SHARDS, limit: single }, (ctx) => ctx.waitForSignal('release'))

export const perAccount = limit('per-account', { concurrency: 1, perKey: true, ordered: true })
export const inOrder = workflow(
  'in-order',
  { ...FEW_SHARDS, limit: ({ id }) => perAccount.key(id) },
  async (ctx, { id, amount }) => {
    await ctx.run(retryUntilOpen, id)
    await ctx.call(Account, id).deposit(amount)
  },
)

export const front = limit('door-1', { concurrency: 1, perKey: true })
export const back = limit('door-2', { concurrency: 1, perKey: true })
export const passage = workflow(
  'passage',
  { ...FEW_SHARDS, limit: ({ id, doors }) => doors.map((door) => ({ front, back })[door].key(id)) },
  async (ctx, { id }) => {
    await ctx.call(Account, id).deposit(1)
    return ctx.waitForSignal('leave')
  },
)

/** A cancel cannot interrupt the end of a round, so the next round cleans up. */
export const paging = workflow('paging', { ...FEW_SHARDS, cleanupTimeout: '1d' }, async (ctx, id) => {
  try {
    await ctx.call(Account, id).deposit(1)
    await ctx.nonCancellable(() => ctx.waitForSignal('next'))
  } catch (error) {
    await ctx.nonCancellable(() => ctx.call(Account, id).deposit(10))
    throw error
  }
  return ctx.continueAsNew(id)
})

export const printing = workflow('printing', FEW_SHARDS, (ctx, page) => ctx.run(print, page))

export const booking = graph('booking', { ...FEW_SHARDS, onFailure: 'fail' }, (w, id) => {
  const booked = w.call(Account, id).deposit(5)
  w.compensate(booked).call(Account, id).deposit(-5)
  const paid = w.after(booked).run(charge, id)
  w.compensate(paid).run(refund, id)
  return w.after(paid).waitForSignal('checked-in')
})
export const trip = graph('trip', FEW_SHARDS, (w, id) => w.child(booking, id))

export const order = graph('order', FEW_SHARDS, (w, id) => w.after(w.run(join, id)).call(Account, id).deposit(1))

export const reveal = fn('reveal', FEW_SHARDS, () => [...process.env.API_KEY].reverse().join(''))
export const square = fn('square', { ...FEW_SHARDS, isolated: true }, (_, n) => n * n)

export const tick = graph('tick', FEW_SHARDS, (w, { scheduledAt }) =>
  w.call(Account, 'ticks').deposit(1, `${scheduledAt}`),
)
export const often = schedule('often', { cron: '*/10 * * * * *', overlap: 'allow' }, tick)
export const yearly = schedule('yearly', { cron: '0 0 1 1 *' }, tick)

export const settings = {
  minHosts: 1,
  maxHosts: 1,
  migrate: (db) => customers.migrate(db),
  authenticate: () => null,
  expose: [expose(Account, { commands: ['deposit'], views: ['balance'], authorize: () => true })],
}
