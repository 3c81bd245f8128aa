import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import type { Operation } from '../../test/histories/linearizability.js'
import { HistoryRecorder } from '../clients/history.js'
import { checkKeys } from '../runner/checker.js'
import { findNemeses, findWorkloads } from '../runner/choices.js'
import { unmetThresholds } from '../runner/coverage.js'
import { ciMixes, ciThresholds, skipsAllowed } from '../runner/mixes.js'
import { timelineHtml } from '../runner/timeline.js'

/** One client puts 1, 2, 3, … under a key and reads it each time. */
function sequential(key: string, calls: number): Operation[] {
  return Array.from({ length: calls }, (_, index): Operation => {
    const timed = { client: 1, key, invoke: index * 10, complete: index * 10 + 5, status: 'ok' as const }
    const value = String(index >> 1)
    return index % 2 === 0 ? { ...timed, op: 'put', value } : { ...timed, op: 'get', result: value }
  })
}

describe('the history checker', () => {
  it('finds no violation in a linearizable history', () => {
    expect(checkKeys([...sequential('a', 40), ...sequential('b', 40)])).toEqual({ violations: [], undecided: [] })
  })

  it('names exactly the operations around a read with a wrong value', () => {
    const history = [...sequential('a', 40), ...sequential('b', 40)]
    // The eleventh read of b returns the value of the fifth one.
    const place = 40 + 21
    history[place] = { ...history[place]!, op: 'get', result: '4' } as Operation
    const { violations } = checkKeys(history)
    expect(violations).toHaveLength(1)
    expect(violations[0]!.description).toContain('b is not linearizable')
    expect(violations[0]!.operations).toContain(place)
    expect(violations[0]!.operations.length).toBeLessThan(5)
    expect(violations[0]!.operations.every((index) => history[index]!.key === 'b')).toBe(true)
  })
})

describe('the timeline', () => {
  const history = sequential('<a>', 10)
  const faults = [{ nemesis: 'kill-one', description: 'kill node 1', start_ns: 12, end_ns: 40 }]
  const page = timelineHtml({
    title: 'a < b',
    operations: history,
    faults,
    violations: [{ description: 'a violation', operations: [3, 4] }],
  })

  it('marks only the invalid operations', () => {
    const data = JSON.parse(/const data = (.*)/.exec(page)![1]!) as { rows: (string | number)[][] }
    expect(data.rows.filter((row) => row.at(-1) === 1).map(([index]) => index)).toEqual([3, 4])
    expect(data.rows).toHaveLength(10)
  })

  it('draws every operation, and a frame around invalid ones', () => {
    const drawn = { bars: 0, frames: 0 }
    const pen = new Proxy<Record<string, unknown>>(
      { strokeRect: () => drawn.frames++, fillText: () => {}, clearRect: () => {}, fillRect: () => drawn.bars++ },
      { set: () => true },
    )
    const element = (): object => ({
      value: '',
      clientWidth: 800,
      style: {},
      addEventListener: () => {},
      append: () => {},
      getContext: () => pen,
    })
    const document = { getElementById: element, createElement: element }
    const script = /<script>(.*)<\/script>/s.exec(page)![1]!
    runInNewContext(script, { document, window: element(), console })
    // Eleven lines of the time axis and one fault.
    expect(drawn).toEqual({ bars: 10 + 11 + 1, frames: 2 })
  })

  it('is self-contained, and no value can inject code', () => {
    expect(page).not.toMatch(/(src|href)=/)
    expect(page.match(/<\/script>/g)).toHaveLength(1)
    expect(page).toContain('<title>a &lt; b</title>')
    expect(page).not.toContain('<a>')
  })

  it('omits operations far from any violation if there are too many', () => {
    const many = sequential('k', 70_000).map((operation) => ({
      ...operation,
      invoke: operation.invoke * 1e6,
      complete: operation.complete * 1e6,
    }))
    const cut = timelineHtml({
      title: '',
      operations: many,
      faults: [],
      violations: [{ description: '', operations: [69_000] }],
    })
    const data = JSON.parse(/const data = (.*)/.exec(cut)![1]!) as { rows: (string | number)[][]; left: number }
    expect(data.rows.some(([index]) => index === 69_000)).toBe(true)
    expect(data.rows.length + data.left).toBe(70_000)
    expect(data.rows.length).toBeLessThan(1_000)
  })
})

describe('names on the command line', () => {
  it('an unknown name is rejected with a list of the known ones', () => {
    expect(() => findWorkloads('register,regster')).toThrow(/no workload regster; there are: register, set/)
    expect(() => findNemeses('kil')).toThrow(
      /no nemesis kil; did you mean kill-one, .*--list names all, groups are all, kill/,
    )
  })

  it('a group stands for all nemeses of its kind, each once', () => {
    const names = findNemeses('kill,kill-one').map(({ name }) => name)
    expect(names).toEqual(['kill-one', 'kill-leader', 'kill-minority', 'kill-majority', 'kill-all'])
  })

  it('the runs of --ci include every workload, and every nemesis except those that a machine may lack', () => {
    const of = (list: 'workload' | 'nemesis'): string => ciMixes.map((mix) => mix[list]).join()
    const all = findNemeses('all').map(({ name }) => name)
    const used = findNemeses(of('nemesis')).map(({ name }) => name)
    expect(all.filter((name) => !used.includes(name) && !skipsAllowed.has(name))).toEqual([])
    expect(new Set(findWorkloads(of('workload'))).size).toBe(
      findWorkloads('register,set,append,counter,scan,long-read,batch,bank,list-append,merge,entity-index').length,
    )
    expect(ciMixes.length).toBeGreaterThanOrEqual(6)
    for (const { workload } of ciMixes) expect(workload).toMatch(/^register,/)
  })
})

describe('unmet coverage thresholds', () => {
  it('are listed one by one', () => {
    const history = new HistoryRecorder()
    const thresholds = { ...ciThresholds, ok: 4, keys: 2, okPerKey: 2 }
    const counts = history.counts('register')
    expect(unmetThresholds(thresholds, { faultSeconds: 31, counts, neverInjected: ['kill-one'] })).toEqual([
      '0 of 4 operations ok',
      '0 of 2 keys with 2 operations ok',
      'kill-one never took effect',
    ])
    const add = (key: string, status: Operation['status'], op: 'get' | 'put'): void => {
      const invocation = { client: history.newClient(), invoke: history.now(), status }
      history.add(invocation, op === 'get' ? { op, key, result: null } : { op, key, value: '1' })
    }
    for (const key of ['register/a', 'register/b', 'set/c']) {
      add(key, 'ok', 'get')
      add(key, 'ok', 'put')
    }
    expect(unmetThresholds(thresholds, { faultSeconds: 29, counts, neverInjected: [] })).toEqual([
      '29.0 of 30 s of faults',
      '0.0 of 5 % writes unknown',
    ])
    add('register/a', 'info', 'put')
    add('register/a', 'fail', 'get')
    expect(unmetThresholds(thresholds, { faultSeconds: 30, counts, neverInjected: [] })).toEqual([])
  })
})
