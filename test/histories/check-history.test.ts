import { describe, expect, it } from 'vitest'
import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import { checkHistory, type HistoryRequirements } from './check-history.js'
import { corpus } from './corpus.js'

function put(client: number, value: string, [invoke, complete]: readonly [number, number], status = 'ok'): Operation {
  return { client, key: 'k', op: 'put', value, invoke, complete, status: status as Operation['status'] }
}

function get(
  client: number,
  result: string | null,
  [invoke, complete]: readonly [number, number],
  key = 'k',
): Operation {
  return { client, key, op: 'get', result, invoke, complete, status: 'ok' }
}

const small = [put(1, 'a', [1, 2]), get(2, 'a', [3, 4])]

function verdictOf(operations: readonly Operation[], requirements?: HistoryRequirements): string {
  const verdict = checkHistory(operations, requirements)
  return verdict.kind === 'rejected' ? verdict.reason : verdict.kind
}

describe('a history that proves too little is rejected with a reason', () => {
  it('no operations', () => {
    expect(verdictOf([])).toBe('TOO_FEW_OK')
  })

  it('too few successful operations', () => {
    expect(verdictOf(small, { minSuccessful: 2 })).toBe('legal')
    expect(verdictOf([...small, put(3, 'b', [5, 6], 'info'), put(4, 'c', [5, 6], 'fail')], { minSuccessful: 3 })).toBe(
      'TOO_FEW_OK',
    )
  })

  it('too few keys with enough operations', () => {
    expect(verdictOf(small, { minBusyKeys: { keys: 1, ok: 2 } })).toBe('legal')
    expect(verdictOf([...small, get(2, null, [5, 6], 'other')], { minBusyKeys: { keys: 2, ok: 2 } })).toBe(
      'TOO_FEW_BUSY_KEYS',
    )
  })

  it('too few reads', () => {
    expect(verdictOf([put(1, 'a', [1, 2])])).toBe('TOO_FEW_READS')
    expect(verdictOf(small, { minReadRatio: 0.6 })).toBe('TOO_FEW_READS')
  })

  it('reads that found no value', () => {
    expect(verdictOf([get(1, null, [1, 2]), get(1, null, [3, 4]), put(1, 'a', [5, 6])])).toBe('READS_SAW_NOTHING')
  })

  it('too few writes of unknown outcome, if they are required', () => {
    expect(verdictOf([...small, put(3, 'b', [1, 9], 'info')], { minUnknownRatio: 0.5 })).toBe('legal')
    expect(verdictOf(small, { minUnknownRatio: 0.05 })).toBe('TOO_FEW_UNKNOWN')
  })

  it('a client with two operations at the same time', () => {
    expect(verdictOf([put(1, 'a', [1, 4]), get(1, 'a', [3, 5])])).toBe('CLIENT_OVERLAPS')
    expect(verdictOf([put(1, 'a', [1, 3]), get(1, 'a', [3, 5])])).toBe('legal')
  })

  it('a client number that is used again after an operation of unknown outcome', () => {
    expect(verdictOf([put(1, 'a', [1, 2], 'info'), get(1, 'a', [3, 5])])).toBe('CLIENT_OVERLAPS')
    expect(verdictOf([put(1, 'a', [1, 2], 'info'), get(2, 'a', [3, 5])])).toBe('legal')
  })

  it('but not one call with several keys', () => {
    expect(verdictOf([put(1, 'a', [1, 2]), get(1, 'a', [3, 5]), get(1, null, [3, 6], 'other')])).toBe('legal')
    expect(
      verdictOf([put(1, 'a', [1, 2]), get(1, 'a', [3, 5]), get(1, null, [3, 6], 'other'), get(1, 'a', [5, 7])]),
    ).toBe('CLIENT_OVERLAPS')
  })

  it('two writes of one value to one key', () => {
    expect(verdictOf([...small, put(1, 'a', [5, 6])])).toBe('VALUES_NOT_UNIQUE')
    expect(verdictOf([...small, { ...put(1, 'a', [5, 6]), key: 'other' }])).toBe('legal')
  })
})

it('a history that is not rejected gets the right verdict', () => {
  const open = { minReadRatio: 0, minFoundRatio: 0 }
  const verdicts = corpus().map(({ verdict, history }) => [verdictOf(history, open), verdict] as const)
  const checked = verdicts.filter(([found]) => found === 'legal' || found === 'illegal')
  expect(checked.length).toBeGreaterThan(25)
  for (const [found, verdict] of checked) expect(found).toBe(verdict)
})
