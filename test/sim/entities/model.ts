/** The entities of the workload. Every call carries a token of its own, by which its commit is found. */
import { entity } from '../../../src/app/entity/definition.js'
import { Refused } from '../../../src/app/entity/outcome.js'
import type { Entity, Turn } from '../../../src/app/entity/types.js'
import type { EntityPlan } from './plan.js'

export const APP = 'bank'
export const OPENING_BALANCE = 100
export const ON_PURPOSE = 'failed on purpose'
/** Both kinds hold money, and pay each other by messages. */
export const ACCOUNTS = ['wallet', 'table'] as const

export interface Account {
  /** The value of the view `shown`, which so shares all its objects with the state. */
  shown: { balance: number; recent: { amount: number; age: number }[]; rings: Record<string, number> }
  padding: string
  /** From shape 2 on. */
  stamps?: number
}

export function newAccount(): Account {
  return { shown: { balance: OPENING_BALANCE, recent: [], rings: {} }, padding: '' }
}

export const reducers = {
  /** Keeps the event in the state, and changes it there. */
  moved({ shown }: Account, event: { amount: number; age: number }) {
    shown.balance += event.amount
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
}

export const views = {
  shown: ({ shown }: { readonly shown: unknown }) => shown,
  has: ({ shown }: { readonly shown: { readonly balance: number } }, amount: number) => shown.balance >= amount,
}

type AccountTurn = Turn<Account, typeof reducers>
type Payee = Entity<unknown, unknown, { credit(turn: never, amount: number): void }>

/** What a host of this shape runs. `fails` decides whether a handler throws now, after its events. */
export function definitionsOf(plan: EntityPlan, shape: 1 | 2, fails: () => boolean): Entity[] {
  const { stamped: _, ...first } = reducers
  const model = {
    initial: newAccount,
    events: (shape === 1 ? first : reducers) as typeof reducers,
    shape,
    from: shape === 1 ? {} : { 1: (old: Account) => ({ ...old, stamps: 0 }) },
    groups: plan.groups,
    history: `${plan.historyMs / 1_000}s` as const,
  }
  const move = (turn: AccountTurn, amount: number, token = '') => {
    turn.emit('moved', { amount, age: 0 })
    if (shape === 2) turn.emit('stamped')
    if (fails()) throw new Error(`${ON_PURPOSE} ${token}`)
  }
  const behavior = behaviorOf(move, (kind) => accounts.find((each) => each.kind === kind)!)
  const accounts: Payee[] = ACCOUNTS.map((kind) => entity(kind, model, behavior))
  return [...accounts, Register]
}

function behaviorOf(move: (turn: AccountTurn, amount: number, token?: string) => void, payee: (kind: string) => Payee) {
  return {
    commands: {
      pay(turn: AccountTurn, token: string, to: { kind: string; id: string }, amount: number) {
        if (amount > turn.state.shown.balance) throw new Refused('POOR', token)
        turn.send(payee(to.kind), to.id).credit(amount)
        move(turn, -amount, token)
        if (amount % 17 === 0) throw new Refused('AFTER_AN_EVENT', token)
        return { token, balance: turn.state.shown.balance }
      },
      credit(turn: AccountTurn, amount: number) {
        if (amount % 5 === 0) throw new Refused('UNWANTED')
        move(turn, amount)
      },
      wind(turn: AccountTurn, token: string, name: string, inMs: number | null) {
        turn.timer(name, inMs)
        return { token }
      },
      pad(turn: AccountTurn, token: string, length: number) {
        turn.emit('padded', '.'.repeat(length))
        return { token }
      },
    },
    timers: {
      /** Sets itself again every other time. */
      bell(turn: AccountTurn) {
        turn.emit('rang', 'a/~b')
        if ('a/~b' in turn.state.shown.rings) turn.timer('bell', turn.state.shown.balance % 2 === 0 ? 0 : 300)
      },
      fee(turn: AccountTurn) {
        move(turn, -1)
        turn.send(payee('table'), '0').credit(1)
      },
    },
    views,
    refused: (turn: AccountTurn, { args }: { readonly args: readonly unknown[] }) => move(turn, args[0] as number),
  }
}

const Register = entity(
  'register',
  {
    initial: () => ({ value: null as string | null }),
    events: {
      written(state, value: string) {
        state.value = value
      },
    },
    groups: 1,
    history: 'forever',
  },
  {
    commands: {
      put(turn, token: string) {
        turn.emit('written', token)
        return { token }
      },
      cas(turn, token: string, expected: string | null) {
        if (turn.state.value !== expected) throw new Refused('OTHER', token)
        turn.emit('written', token)
        return { token }
      },
    },
    views: { value: ({ value }) => value },
  },
)
