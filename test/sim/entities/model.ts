/**
 * The entities of the simulated workload. Every call carries a unique token, which identifies its commit in the log.
 */

import { RejectedError } from '../../../src/app/model/entity/calls/outcome.js'
import { entity } from '../../../src/app/model/entity/definition.js'
import type { Entity, EntityContext } from '../../../src/app/model/entity/types.js'
import type { EntityPlan } from './plan.js'

export const APP = 'bank'
export const OPENING_BALANCE = 100
export const ON_PURPOSE = 'failed on purpose'
/** Both entity types hold money, and pay each other with messages. */
export const ACCOUNTS = ['wallet', 'table'] as const

/** A deploy replaces release 1 with release 2, whose reducer gives more points for the same event. */
type Release = 1 | 2
const POINTS = { 1: 1, 2: 5 }

/** Reducers ignore `release`. It tells the ledger which of them was running when the event was acknowledged. */
export interface Movement {
  amount: number
  age: number
  release: Release
}

export interface Account {
  /** The view `shown` returns this object itself, to test that view results do not alias the state. */
  shown: { balance: number; points: number; recent: Movement[]; rings: Record<string, number> }
  padding: string
  /** Added in version 2. */
  stamps?: number
}

export function newAccount(): Account {
  return { shown: { balance: OPENING_BALANCE, points: 0, recent: [], rings: {} }, padding: '' }
}

export const reducersOf = (release: Release) => ({
  /** Stores the event object in the state and mutates it there, to test that logged events are copies. */
  moved({ shown }: Account, event: Movement) {
    shown.balance += event.amount
    shown.points += POINTS[release]
    if (shown.recent.push(event) > 3) shown.recent.splice(0, 2)
    for (const each of shown.recent) each.age++
  },
  rang({ shown: { rings } }: Account, name: string) {
    if (name in rings) delete rings[name]
    else rings[name] = 1
  },
  padded(state: Account, padding: string) {
    state.padding = padding
  },
  stamped(state: Account) {
    state.stamps = (state.stamps ?? 0) + 1
  },
})
type Reducers = ReturnType<typeof reducersOf>

export const views = {
  shown: ({ shown }: { readonly shown: unknown }) => shown,
  has: ({ shown }: { readonly shown: { readonly balance: number } }, amount: number) => shown.balance >= amount,
}

type AccountContext = EntityContext<Account, Reducers>
type Payee = Entity<unknown, unknown, { credit(ctx: never, amount: number): void }>

/** Returns the definitions of the given release. `fails` decides whether a handler throws after emitting its events. */
export function definitionsOf(
  world: { readonly plan: EntityPlan; readonly isHealed: boolean },
  release: Release,
  fails: () => boolean,
): Entity[] {
  const { plan } = world
  const version = plan.raisesVersion ? release : 1
  const reducers = reducersOf(release)
  const { stamped: _, ...first } = reducers
  const model = {
    initialState: newAccount,
    events: (version === 1 ? first : reducers) as Reducers,
    version,
    migrations: version === 1 ? {} : { 1: (old: Account) => ({ ...old, stamps: 0 }) },
    shards: plan.shards,
    retention: `${plan.retentionMs / 1_000}s` as const,
  }
  const move = (ctx: AccountContext, amount: number, token = '') => {
    ctx.emit('moved', { amount, age: 0, release })
    if (version === 2) ctx.emit('stamped')
    if (fails()) throw new Error(`${ON_PURPOSE} ${token}`)
  }
  // A state at the small `rowBytesMax` has no room for what a timer adds, so the timer would fail forever.
  const makeRoom = (ctx: AccountContext) => {
    if (world.isHealed && plan.limits.rowBytesMax !== undefined && ctx.state.padding !== '') ctx.emit('padded', '')
  }
  const behavior = behaviorOf(move, makeRoom, (type) => accounts.find((each) => each.type === type)!)
  const accounts: Payee[] = ACCOUNTS.map((type) => entity(type, model, behavior))
  return [...accounts, Register]
}

function behaviorOf(
  move: (ctx: AccountContext, amount: number, token?: string) => void,
  makeRoom: (ctx: AccountContext) => void,
  payee: (type: string) => Payee,
) {
  return {
    commands: {
      pay(ctx: AccountContext, token: string, to: { type: string; id: string }, amount: number) {
        if (amount > ctx.state.shown.balance) throw new RejectedError('NO_FUNDS', token)
        ctx.send(payee(to.type), to.id).credit(amount)
        move(ctx, -amount, token)
        if (amount % 17 === 0) throw new RejectedError('AFTER_AN_EVENT', token)
        return { token, balance: ctx.state.shown.balance }
      },
      credit(ctx: AccountContext, amount: number) {
        if (amount % 5 === 0) throw new RejectedError('UNWANTED')
        move(ctx, amount)
      },
      wind(ctx: AccountContext, token: string, name: string, delayMs: number | null) {
        if (delayMs === null) ctx.cancelTimer(name)
        else ctx.setTimer(name, delayMs)
        return { token }
      },
      pad(ctx: AccountContext, token: string, length: number) {
        ctx.emit('padded', '.'.repeat(length))
        return { token }
      },
    },
    timers: {
      /** Sets itself again every other time. */
      bell(ctx: AccountContext) {
        makeRoom(ctx)
        ctx.emit('rang', 'a/~b')
        if ('a/~b' in ctx.state.shown.rings) ctx.setTimer('bell', ctx.state.shown.balance % 2 === 0 ? 0 : 300)
      },
      fee(ctx: AccountContext) {
        makeRoom(ctx)
        move(ctx, -1)
        ctx.send(payee('table'), '0').credit(1)
      },
    },
    views,
    onRejected: (ctx: AccountContext, { args }: { readonly args: readonly unknown[] }) => move(ctx, args[0] as number),
  }
}

const Register = entity(
  'register',
  {
    initialState: () => ({ value: null as string | null }),
    events: {
      written(state, value: string) {
        state.value = value
      },
    },
    shards: 1,
    retention: 'forever',
  },
  {
    commands: {
      put(ctx, token: string) {
        ctx.emit('written', token)
        return { token }
      },
      cas(ctx, token: string, expected: string | null) {
        if (ctx.state.value !== expected) throw new RejectedError('OTHER', token)
        ctx.emit('written', token)
        return { token }
      },
    },
    views: { value: ({ value }) => value },
  },
)
