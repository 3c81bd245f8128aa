import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import { isExplainable } from './brute-force.js'
import { corpus } from './corpus.js'
import { checkLinearizability } from './linearizability.js'
import { condenseClusters } from './linearizability-clusters.js'

describe('histories that are known to be legal or illegal', () => {
  it.each(corpus())('$verdict: $name', ({ history, verdict }) => {
    expect(checkLinearizability(history).kind).toBe(verdict)
  })

  it('there are at least twenty of each', () => {
    expect(corpus().filter(({ verdict }) => verdict === 'legal').length).toBeGreaterThanOrEqual(20)
    expect(corpus().filter(({ verdict }) => verdict === 'illegal').length).toBeGreaterThanOrEqual(20)
  })
})

describe('compared to a search over all orders', () => {
  it('agrees on arbitrary small histories', async () => {
    let legal = 0
    const runs = 6_000
    await fc.assert(
      fc.property(arbitraryHistory(), (history) => {
        const verdict = checkLinearizability(history).kind
        if (verdict === 'legal') legal++
        expect(verdict).toBe(isExplainable(history) ? 'legal' : 'illegal')
      }),
      { numRuns: runs, seed: 20 },
    )
    expect(legal).toBeGreaterThan(runs / 20)
    expect(legal).toBeLessThan((runs * 19) / 20)
  })

  it('reports a part of the history that is itself illegal', async () => {
    await fc.assert(
      fc.property(arbitraryHistory(), (history) => {
        const verdict = checkLinearizability(history)
        if (verdict.kind !== 'illegal') return
        expect(verdict.counterexample.length).toBeLessThanOrEqual(history.length)
        expect(isExplainable(verdict.counterexample)).toBe(false)
      }),
      { numRuns: 2_000, seed: 21 },
    )
  })

  it('gives condensed histories the same verdict as the originals', async () => {
    const counts = { explainable: 0, not: 0 }
    await fc.assert(
      fc.property(fc.oneof(arbitraryHistory(), changedRun()), (history) => {
        const condensed = condenseClusters(history)
        const isSame = condensed.length === history.length && condensed.every((each) => history.includes(each))
        fc.pre(!isSame)
        const expected = isExplainable(history)
        expect(isExplainable(condensed)).toBe(expected)
        counts[expected ? 'explainable' : 'not']++
      }),
      { numRuns: 6_000, seed: 27 },
    )
    expect(Math.min(counts.explainable, counts.not)).toBeGreaterThan(600)
  })
})

describe('histories generated from a sequential run', () => {
  it('are legal', async () => {
    await fc.assert(
      fc.property(sequentialRun(60), (history) => {
        expect(checkLinearizability(history).kind).toBe('legal')
      }),
      { numRuns: 500, seed: 22 },
    )
  })

  it('are illegal if one read is changed to a value that was never written', async () => {
    await fc.assert(
      fc.property(sequentialRun(60), fc.nat(), (history, pick) => {
        const reads = history.filter((operation) => operation.op === 'get' && operation.status === 'ok')
        fc.pre(reads.length > 0)
        const victim = reads[pick % reads.length]!
        const mutated = history.map((operation) =>
          operation === victim && operation.op === 'get' ? { ...operation, result: 'never written' } : operation,
        )
        const verdict = checkLinearizability(mutated)
        expect(verdict.kind).toBe('illegal')
        const counterexample = verdict.kind === 'illegal' ? verdict.counterexample : []
        expect(counterexample.some((operation) => operation.op === 'get' && operation.result === 'never written')).toBe(
          true,
        )
      }),
      { numRuns: 300, seed: 23 },
    )
  })

  it('are illegal if one read is changed to a value that was overwritten before it began', async () => {
    let caught = 0
    await fc.assert(
      fc.property(spacedRun(40), fc.nat(), (history, pick) => {
        const stale = staleReads(history)
        fc.pre(stale.length > 0)
        caught++
        const { read, overwritten } = stale[pick % stale.length]!
        const verdict = checkLinearizability(
          history.map((operation) => (operation === read ? { ...read, result: overwritten } : operation)),
        )
        expect(verdict.kind).toBe('illegal')
      }),
      { numRuns: 300, seed: 25 },
    )
    expect(caught).toBe(300)
  })

  it('are illegal if the write that a read returned is removed, or reported as failed', async () => {
    await fc.assert(
      fc.property(spacedRun(40), fc.nat(), fc.boolean(), (history, pick, out) => {
        const seen = history.flatMap((operation) =>
          operation.op === 'get' && operation.status === 'ok' && operation.result !== null ? [operation.result] : [],
        )
        fc.pre(seen.length > 0)
        const victim = seen[pick % seen.length]!
        const mutated = history.flatMap((operation) => {
          if (!('value' in operation) || operation.value !== victim) return [operation]
          return out ? [] : [{ ...operation, status: 'fail' as const }]
        })
        expect(checkLinearizability(mutated).kind).toBe('illegal')
      }),
      { numRuns: 300, seed: 26 },
    )
  })

  it('have the same verdict as a search over all orders, after any change of one result', async () => {
    await fc.assert(
      fc.property(changedRun(), (history) => {
        expect(checkLinearizability(history).kind).toBe(isExplainable(history) ? 'legal' : 'illegal')
      }),
      { numRuns: 3_000, seed: 24 },
    )
  })
})

describe('the step limit', () => {
  it('makes the verdict undecided for the key that reaches it', () => {
    const history: Operation[] = []
    for (let i = 0; i < 12; i++) {
      history.push({ client: i, key: 'k', op: 'put', value: `v${i}`, invoke: i, complete: 100 + i, status: 'ok' })
    }
    history.push({ client: 99, key: 'k', op: 'get', result: 'v3', invoke: 200, complete: 201, status: 'ok' })
    expect(checkLinearizability(history, { maxSteps: 10 })).toEqual({ kind: 'undecided', keys: ['k'] })
  })

  it('is enough for many open writes and deletes of unknown outcome, where deletes return what they found', () => {
    const history: Operation[] = []
    for (let at = 0; at < 30; at++) {
      const open = { key: 'k', invoke: at, complete: at, status: 'info' } as const
      history.push({ ...open, client: `w${at}`, op: 'put', value: `v${at}` })
      history.push({ ...open, client: `d${at}`, op: 'delete' })
    }
    for (let at = 0; at < 60; at++) {
      const done = { client: 'c', key: 'k', invoke: 100 + 2 * at, complete: 101 + 2 * at, status: 'ok' } as const
      history.push(at % 2 === 0 ? { ...done, op: 'delete', result: true } : { ...done, op: 'get', result: null })
    }
    expect(checkLinearizability(history, { maxSteps: 10_000 }).kind).toBe('legal')
    const more: Operation = {
      client: 'c',
      key: 'k',
      op: 'delete',
      result: true,
      invoke: 300,
      complete: 301,
      status: 'ok',
    }
    expect(checkLinearizability([...history, more], { maxSteps: 10_000 }).kind).toBe('illegal')
  })

  it('is enough for fifty concurrent calls', () => {
    const history = Array.from({ length: 50 }, (_, at): Operation => {
      const timed = { client: at, key: 'k', invoke: at, complete: 100 + at, status: 'ok' } as const
      const first = `v${at - (at % 5)}`
      if (at % 5 === 0) return { ...timed, op: 'put', value: first }
      if (at % 5 === 1) return { ...timed, op: 'get', result: first }
      if (at % 5 === 2) return { ...timed, op: 'cas', expect: first, value: `${first}+`, result: true }
      if (at % 5 === 3) return { ...timed, op: 'get', result: `${first}+` }
      return { ...timed, op: 'delete', result: true }
    })
    const readAt = (invoke: number, result: string | null): Operation => {
      return { client: 'reader', key: 'k', op: 'get', result, invoke, complete: invoke + 1, status: 'ok' }
    }
    const legal = [...history, readAt(200, null), readAt(300, null)]
    expect(checkLinearizability(legal, { maxSteps: 20_000 }).kind).toBe('legal')
    const illegal = [...history, readAt(200, null), readAt(300, 'v0+')]
    expect(checkLinearizability(illegal, { maxSteps: 20_000 }).kind).toBe('illegal')
  })

  it('is enough for many thousand operations of five clients on one key, some of unknown outcome', () => {
    const history = longRun(50_000)
    expect(checkLinearizability(history).kind).toBe('legal')
    const stale = history.findLast((operation) => operation.op === 'get' && operation.status === 'ok')!
    const mutated = history.map((operation) =>
      operation === stale && operation.op === 'get' ? { ...operation, result: 'v1' } : operation,
    )
    const verdict = checkLinearizability(mutated)
    expect(verdict.kind).toBe('illegal')
    expect(verdict.kind === 'illegal' && verdict.counterexample.length).toBeLessThanOrEqual(4)
  })
})

/** Arbitrary operations; longer histories are usually illegal. */
function arbitraryHistory(): fc.Arbitrary<Operation[]> {
  const value = fc.constantFrom('0', '1', '2')
  const seen = fc.option(value)
  const status = fc.constantFrom('ok', 'ok', 'ok', 'info', 'fail')
  const call = fc.oneof(
    fc.record({ op: fc.constant('put' as const), value }),
    fc.record({ op: fc.constant('get' as const), result: seen }),
    fc.record({ op: fc.constant('delete' as const) }),
    fc.record({ op: fc.constant('delete' as const), result: fc.boolean() }),
    fc.record({ op: fc.constant('cas' as const), expect: seen, value, result: fc.boolean() }),
    fc.record({ op: fc.constant('cas' as const), expect: seen, value, result: fc.constant(false), found: seen }),
  )
  const timed = fc.record({ call, status, from: fc.nat(12), length: fc.nat(6) })
  return fc.array(timed, { minLength: 1, maxLength: 6 }).map((parts) =>
    parts.map(
      ({ call, status, from, length }, at) =>
        ({
          ...call,
          client: at,
          key: 'k',
          status,
          invoke: from * 10 + at,
          complete: (from + 1 + length) * 10 + at,
        }) as Operation,
    ),
  )
}

/** Each operation takes effect at its own moment, in order, and has a random interval around that moment. */
function sequentialRun(maxLength: number, overlap = 40): fc.Arbitrary<Operation[]> {
  const part = fc.record({
    kind: fc.constantFrom('put', 'get', 'get', 'delete', 'cas'),
    before: fc.nat(overlap),
    after: fc.nat(overlap),
    unknown: fc.nat(9).map((n) => n === 0),
    hit: fc.boolean(),
    reportsFound: fc.boolean(),
  })
  return fc.array(part, { maxLength }).map((parts) => {
    let state: string | null = null
    return parts.map(({ kind, before, after, unknown, hit, reportsFound }, at): Operation => {
      const moment = at * 10
      const timed = {
        client: at,
        key: 'k',
        invoke: moment - before * 1.01 - 0.001,
        complete: moment + after * 1.01 + 0.001 * (at + 1),
        status: unknown ? ('info' as const) : ('ok' as const),
      }
      const value = String(at % 7)
      const was = state
      if (kind === 'put') state = value
      if (kind === 'delete') state = null
      if (kind === 'put') return { ...timed, op: 'put', value }
      if (kind === 'get') return { ...timed, op: 'get', result: was }
      if (kind === 'delete') return { ...timed, op: 'delete', result: was !== null }
      const expect = hit ? was : 'other'
      if (hit) state = value
      return { ...timed, op: 'cas', expect, value, result: hit, ...(reportsFound && !hit ? { found: was } : {}) }
    })
  })
}

/** A short sequential run in which one result may have been changed. */
function changedRun(): fc.Arbitrary<Operation[]> {
  const result = fc.constantFrom('0', '1', '2', '3', null)
  return fc.tuple(sequentialRun(6, 15), fc.nat(5), result).map(([history, pick, result]) =>
    history.map((operation, at) => {
      if (at !== pick) return operation
      if (operation.op === 'get') return { ...operation, result }
      return operation.op === 'cas' && operation.found !== undefined ? { ...operation, found: result } : operation
    }),
  )
}

/** Like `sequentialRun`, but every value is written only once. */
function spacedRun(maxLength: number): fc.Arbitrary<Operation[]> {
  const part = fc.record({
    kind: fc.constantFrom('put', 'put', 'get', 'get', 'cas'),
    before: fc.nat(15),
    after: fc.nat(15),
  })
  return fc.array(part, { minLength: 4, maxLength }).map((parts) => {
    let state: string | null = null
    return parts.map(({ kind, before, after }, at): Operation => {
      const timed = {
        client: at,
        key: 'k',
        invoke: at * 10 - before,
        complete: at * 10 + 1 + after,
        status: 'ok' as const,
      }
      const was = state
      if (kind === 'get') return { ...timed, op: 'get', result: was }
      state = `v${at}`
      if (kind === 'put') return { ...timed, op: 'put', value: state }
      return { ...timed, op: 'cas', expect: was, value: state, result: true }
    })
  })
}

type Read = Operation & { readonly op: 'get' }

/** Reads, each with a value that had certainly been overwritten before the read began. */
function staleReads(history: readonly Operation[]): { read: Read; overwritten: string }[] {
  const writes = history.filter((operation) => operation.op === 'put' || operation.op === 'cas')
  return history.flatMap((read) => {
    if (read.op !== 'get') return []
    const before = writes.filter(({ complete }) => complete < read.invoke)
    const old = before.find((write) => before.some((later) => write.complete < later.invoke))
    return old === undefined ? [] : [{ read, overwritten: old.value }]
  })
}

function longRun(length: number): Operation[] {
  const history: Operation[] = []
  let state: string | null = null
  let seed = 1
  const draw = (bound: number) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0
    return Math.floor((seed / 2 ** 32) * bound)
  }
  for (let at = 0; at < length; at++) {
    const moment = at * 10
    const status = draw(50) === 0 ? ('info' as const) : ('ok' as const)
    const timed = { client: at % 5, key: 'k', invoke: moment - draw(20), complete: moment + 5 + draw(15), status }
    const invoke = timed.invoke - at / length / 2
    const complete = timed.complete + at / length / 2
    if (draw(2) === 0) {
      history.push({ ...timed, invoke, complete, op: 'get', result: state })
    } else {
      const value: string = `v${at}`
      const applied = status === 'ok' || draw(2) === 0
      history.push({ ...timed, invoke, complete, op: 'put', value })
      if (applied) state = value
    }
  }
  return history
}

it('an operation may have more fields than the checker uses', () => {
  const timed = { client: 1, key: 'a', invoke: 1, complete: 2, status: 'ok' } as const
  const operation: Operation & { version: number } = { ...timed, op: 'put', value: 'x', version: 3 }
  expect(checkLinearizability([operation])).toEqual({ kind: 'legal' })
})
