// Each way in which an app can have unfinished work when it is upgraded or backed up.
import assert from 'node:assert/strict'
import type { Run } from '../../../src/app/index.js'
import { becomes, type Caller, collect } from './caller.js'
import { SECRET } from './machine.js'

/** Long enough for the hosts to be replaced, or for a backup to be taken. */
const DELAY = '15s'
/** Enough for a snapshot, and for commits after it. */
const DEPOSITS = 70
/** The inputs of the runs whose tasks are queued. */
const BACKLOG = [1, 2, 3, 4, 5]

export interface OpenWork {
  /** Begins the work under an unused id, and waits until it cannot go on. */
  open(caller: Caller, id: string): Promise<unknown>
  /** Lets the work go on, and checks its outcome. */
  finish(caller: Caller, id: string): Promise<unknown>
}

const hasStatus = (run: Run, status: string) => becomes(async () => (await run.describe()).status, status)
/** An id has the name of its batch, which is that of the release that opens it. */
const isOfOldRelease = (id: string) => id.includes('-old-')
const hasTried = (caller: Caller, gate: string) => becomes(() => caller.countKeys('keys', gate), 1)

async function expectResult(run: Run, expected: unknown): Promise<void> {
  await hasStatus(run, 'completed')
  assert.deepEqual(await run.result(), expected)
  assert.equal((await run.history())[0]?.type, 'started')
}

async function consumedTotal({ app }: Caller, id: string): Promise<unknown> {
  return (await collect(app.consumer('totals').rows([id])))[0]?.value
}

async function deadLettersOf({ app }: Caller, id: string) {
  return (await collect(app.listDeadLetters('account'))).filter(({ from }) => from === id)
}

async function ticketsIn({ app }: Caller, queue: string): Promise<unknown[]> {
  const { rows } = await app.index('ticket', 'byQueue').scanPage({ prefix: [queue] })
  return rows.map(({ id }) => id)
}

/** A run whose task waits for a gate. All attempts must have one idempotency key. */
function gatedRun(workflow: string, expected: unknown): OpenWork {
  return {
    async open(caller, id) {
      await caller.start(workflow, id)
      await hasTried(caller, id)
    },
    async finish(caller, id) {
      await caller.openGate(id)
      await expectResult(caller.run(workflow, id), expected)
      assert.equal(await caller.countKeys('keys', id), 1, 'the idempotency key has changed')
    },
  }
}

/** Waits until the run has undone its deposit and, by the key of the charge, that too. */
async function expectUndone(caller: Caller, run: Run, id: string): Promise<void> {
  await caller.openGate(id)
  await hasStatus(run, 'cancelled')
  assert.equal(await caller.balance(id), 0)
  assert.equal(await caller.countKeys('charges', id), 0, 'the refund did not get the key of the charge')
}

export const ENTITIES: Record<string, OpenWork> = {
  history: {
    open: (caller, id) => Promise.all(Array.from({ length: DEPOSITS }, () => caller.deposit(id, 2))),
    async finish(caller, id) {
      assert.equal((await caller.deposit(id, 1)).balance, 2 * DEPOSITS + 1)
      const { revision, state } = await caller.account(id).stateAt()
      const { state: earlier } = await caller.account(id).stateAt(revision - DEPOSITS + 9)
      assert.deepEqual((state as { byNote: unknown }).byNote, new Map([['', 2 * DEPOSITS + 1]]))
      assert.equal((earlier as { total: bigint }).total, 20n)
      await becomes(() => consumedTotal(caller, id), 2 * DEPOSITS + 1)
    },
  },
  timers: {
    open: (caller, id) => Promise.all(['a', 'b'].map((key) => caller.account(id).depositLater!(key, DELAY))),
    // Asking the consumer does not load the entity, so its host has to find the timers by itself.
    finish: (caller, id) => becomes(() => consumedTotal(caller, id), 2),
  },
  idempotency: {
    open: (caller, id) => caller.deposit(id, 7, { idempotencyKey: 'order-1' }),
    async finish(caller, id) {
      await caller.deposit(id, 1)
      assert.equal((await caller.deposit(id, 7, { idempotencyKey: 'order-1' })).balance, 7)
      assert.equal(await caller.balance(id), 8)
    },
  },
  deleted: {
    async open(caller, id) {
      await caller.deposit(id, 7)
      await caller.account(id).close!()
    },
    finish: async (caller, id) => assert.equal((await caller.deposit(id, 1)).balance, 1),
  },
  'dead-letter': {
    async open(caller, id) {
      await caller.account(`${id}-payee`).freeze!(true)
      await caller.account(id).pay!(`${id}-payee`, 3)
      await becomes(async () => (await deadLettersOf(caller, id)).length, 1)
    },
    async finish(caller, id) {
      await caller.account(`${id}-payee`).freeze!(false)
      const [letter] = await deadLettersOf(caller, id)
      await caller.app.resendDeadLetter(letter!.id)
      await becomes(() => caller.balance(`${id}-payee`), 3)
    },
  },
  undelivered: {
    open: (caller, id) => Promise.all([1, 2, 3].map((amount) => caller.account(id).archive!(amount))),
    finish: ({ app }, id) =>
      becomes(() => app.entity('archive', id).query('statement'), { recent: [1, 3, 6], journal: '1;3;6;' }),
  },
  'versioned-start': {
    open: (caller, id) => caller.account(id).greet!(),
    finish: ({ app }, id) => expectResult(app.getRun('greeting', id), `version 1 greets ${id}`),
  },
  index: {
    open: ({ app }, id) => Promise.all(['a', 'b'].map((name) => app.entity('ticket', `${id}-${name}`).move!(id))),
    async finish(caller, id) {
      await becomes(() => ticketsIn(caller, id), [`${id}-a`, `${id}-b`])
      await caller.app.entity('ticket', `${id}-a`).move!('done')
      await becomes(() => ticketsIn(caller, id), [`${id}-b`])
    },
  },
  poison: {
    async open(caller, id) {
      await Promise.all([caller.deposit(id, 1), caller.deposit(id, 2)])
      const status = () => caller.app.consumer('totals').status()
      await becomes(async () => (await status()).deadLetters.some((letter) => letter.id === id), true)
    },
    async finish(caller, id) {
      await caller.app.consumer('totals').retry()
      await becomes(() => consumedTotal(caller, id), 3)
    },
  },
}

export const RUNS: Record<string, OpenWork> = {
  signal: {
    open: (caller, id) => caller.start('approval', id, 'contract'),
    async finish(caller, id) {
      const run = await caller.start('approval', id, 'contract')
      await run.signal('verdict', 'signed')
      await expectResult(run, 'contract  signed')
    },
  },
  restart: {
    async open(caller, id) {
      const run = await caller.start('approval', id, 'contract')
      await run.signal('verdict', 'signed')
      await hasStatus(run, 'completed')
    },
    async finish(caller, id) {
      const run = caller.run('approval', id)
      await run.restart('clause', { value: 'amended' })
      await expectResult(run, 'contract amended signed')
    },
  },
  'long-result': {
    open: (caller, id) => caller.start('report', id),
    async finish(caller, id) {
      const run = caller.run('report', id)
      await run.signal('letter', 'b')
      const result = await run.result()
      assert.ok(result === 'b'.repeat(270_000), `the result is ${JSON.stringify(result).slice(0, 100)}`)
    },
  },
  sleep: {
    open: (caller, id) => caller.start('nap', id, { id, delay: DELAY }),
    finish: (caller, id) => becomes(() => consumedTotal(caller, id), 1),
  },
  retry: gatedRun('retrying', 'passed'),
  task: gatedRun('running', 'passed'),
  child: gatedRun('parent', 'child passed'),
  map: {
    async open(caller, id) {
      await caller.openGate(`${id}-1`)
      await caller.start('fanOut', id, [`${id}-1`, `${id}-2`, `${id}-3`, `${id}-4`])
      await hasTried(caller, `${id}-3`)
    },
    async finish(caller, id) {
      for (const item of [2, 3, 4]) await caller.openGate(`${id}-${item}`)
      await expectResult(caller.run('fanOut', id), ['passed', 'passed', 'passed', 'passed'])
      for (const item of [1, 2, 3, 4]) assert.equal(await caller.countKeys('keys', `${id}-${item}`), 1)
    },
  },
  stuck: {
    open: async (caller, id) => hasStatus(await caller.start('fragile', id), 'stuck'),
    async finish(caller, id) {
      const stuck = await collect(caller.app.listRuns({ workflow: 'fragile', status: 'stuck' }))
      assert.ok(
        stuck.some((run) => run.id === id),
        'the run is not listed as stuck',
      )
      await caller.openGate(id)
      await caller.run('fragile', id).retry()
      await expectResult(caller.run('fragile', id), 'passed')
    },
  },
  'stuck-child': {
    open: async (caller, id) => hasStatus(await childOf(caller, await caller.start('fragileParent', id)), 'stuck'),
    async finish(caller, id) {
      await caller.openGate(id)
      await (await childOf(caller, caller.run('fragileParent', id))).retry()
      await expectResult(caller.run('fragileParent', id), 'passed')
    },
  },
  compensating: {
    async open(caller, id) {
      const run = await caller.start('booking', id)
      await becomes(() => caller.countKeys('charges', id), 1)
      await run.cancel()
      await hasTried(caller, id)
    },
    finish: (caller, id) => expectUndone(caller, caller.run('booking', id), id),
  },
  'cancelled-later': {
    async open(caller, id) {
      await caller.start('trip', id)
      await becomes(() => caller.countKeys('charges', id), 1)
    },
    async finish(caller, id) {
      await caller.run('trip', id).cancel()
      await expectUndone(caller, caller.run('trip', id), id)
    },
  },
  checkout: {
    async open(caller, id) {
      await caller.app.start('checkout', id, { id })
      await becomes(() => caller.balance(id), 1)
    },
    async finish(caller, id) {
      const run = caller.app.getRun('checkout', id)
      await run.signal('paid')
      await expectResult(run, '2000000 passed')
      assert.equal(await caller.balance(id), 1)
    },
  },
  update: {
    async open(caller, id) {
      const run = await caller.app.start('basket', undefined, { id, labels: { customer: id } })
      await run.update('add', 'tea')
    },
    async finish(caller, id) {
      const labelled = await collect(caller.app.listRuns({ workflow: 'basket', labels: { customer: id } }))
      assert.equal(labelled.length, 1)
      const run = caller.app.getRun('basket', id)
      assert.equal(await run.update('add', 'jam'), 2)
      await expectResult(run, ['tea', 'jam'])
    },
  },
  handler: {
    async open(caller, id) {
      await caller.app.start('tip-jar', id, { id, withSignal: { name: 'tip', data: 2 } })
      await becomes(() => caller.balance(id), 1)
    },
    async finish(caller, id) {
      const run = caller.app.getRun('tip-jar', id)
      await run.signal('tip', 3)
      await run.signal('double')
      await run.signal('close')
      await expectResult(run, 10)
    },
  },
  'refused-update': {
    async open(caller, id) {
      const run = await caller.app.start('seating', undefined, { id })
      await assert.rejects(run.update('book', isOfOldRelease(id) ? 20 : 60), { code: 'TOO_MANY' })
      await run.update('book', 5)
    },
    async finish(caller, id) {
      const run = caller.app.getRun('seating', id)
      await run.update('book', 30)
      await expectResult(run, [5, 30])
    },
  },
  patch: {
    async open(caller, id) {
      await caller.app.start('invoicing', id, { id })
      await becomes(() => caller.balance(id), 1)
    },
    async finish(caller, id) {
      const run = caller.app.getRun('invoicing', id)
      await run.signal('send')
      await expectResult(run, isOfOldRelease(id) ? ['tax', 'stamp'] : ['tax', 'fee', 'stamp'])
    },
  },
  version: {
    async open(caller, id) {
      await caller.app.start('membership', { id, earlier: [] }, { id })
      await becomes(() => caller.balance(id), 1)
    },
    async finish(caller, id) {
      const run = caller.app.getRun('membership', id)
      const versions = isOfOldRelease(id) ? [1, 1] : [2, 2]
      for (let round = 1; round <= versions.length; round++) {
        await becomes(() => caller.balance(id), round)
        await run.signal('renew')
      }
      await hasStatus(run, 'completed')
      assert.deepEqual(await run.result(), versions)
    },
  },
  // One run holds the limit's only permit, and the other waits for it.
  limit: {
    open: (caller, id) => Promise.all(['a', 'b'].map((name) => caller.start('exclusive', `${id}-${name}`))),
    async finish(caller, id) {
      const runs = ['a', 'b'].map((name) => caller.run('exclusive', `${id}-${name}`))
      for (const run of runs) await run.signal('release', 'released')
      for (const run of runs) await expectResult(run, 'released')
    },
  },
  // The first run holds the permit of its key, and the others wait in order.
  'ordered-limit': {
    async open(caller, id) {
      await caller.account(id).depositInOrder!([1, 2, 4, 8])
      await hasTried(caller, id)
    },
    async finish(caller, id) {
      await caller.openGate(id)
      await becomes(() => caller.account(id).query('statement'), { recent: [1, 3, 7, 15], journal: '1;3;7;15;' })
    },
  },
  // The run that needs both doors waits for the back door, and has given the front door to the third run.
  'given-way': {
    async open(caller, id) {
      await caller.app.start('passage', { id, doors: ['back'] }, { id: `${id}-back` })
      await becomes(() => caller.balance(id), 1)
      const both = await caller.app.start('passage', { id, doors: ['front', 'back'] }, { id: `${id}-both` })
      await becomes(async () => (await both.describe()).heldLimits?.length, 1)
      await caller.app.start('passage', { id, doors: ['front'] }, { id: `${id}-front` })
      await becomes(() => caller.balance(id), 2)
    },
    async finish(caller, id) {
      const runs = ['back', 'front', 'both'].map((doors) => caller.app.getRun('passage', `${id}-${doors}`))
      for (const run of runs) await run.signal('leave', 'left')
      for (const run of runs) await expectResult(run, 'left')
    },
  },
  'cancelled-round': {
    async open(caller, id) {
      const run = await caller.app.start('paging', id, { id })
      await becomes(async () => (await run.describe()).steps.some(({ name }) => name.includes('next')), true)
      await run.cancel()
    },
    async finish(caller, id) {
      const run = caller.app.getRun('paging', id)
      await run.signal('next')
      await hasStatus(run, 'cancelled')
      assert.equal(await caller.balance(id), 11)
    },
  },
  backlog: {
    open: (caller, id) => Promise.all(BACKLOG.map((n) => caller.start('printing', `${id}-${n}`, n))),
    finish: (caller, id) =>
      Promise.all(BACKLOG.map((n) => expectResult(caller.run('printing', `${id}-${n}`), `page ${n}`))),
  },
  functions: {
    open: (caller, id) => caller.start('reveal', id),
    async finish(caller, id) {
      await expectResult(await caller.start('reveal', `${id}-again`), [...SECRET].reverse().join(''))
      await expectResult(await caller.start('square', id, 7), 49)
    },
  },
}

async function childOf(caller: Caller, parent: Run): Promise<Run> {
  const openChildren = async () => (await parent.describe()).steps.flatMap(({ children }) => children?.open ?? [])
  await becomes(async () => (await openChildren()).length, 1)
  return caller.run('fragile', (await openChildren())[0]!)
}
