/** Selects the figures of the headline table and the charts from the results of the benchmarks. */
import { cpuMsEachWithDeletion, warmEventsPerSecond } from '../webhooks/figures.js'
import type { PartName, PartResults } from './parts.js'
import type { Recordings } from './recordings.js'

export const HOLDFAST = 'Holdfast'
/** The names of the stores, by their names in `--systems`. */
export const STORES = { holdfast: HOLDFAST, etcd: 'etcd', valkey: 'Valkey', postgres: 'PostgreSQL' }
export const STORE_CALLERS = [1, 64, 512]
export const SLOW_DISK_CALLERS = [1, 64]

/** One measurement of Holdfast, and of what it is compared with. */
export interface Figure {
  readonly label: string
  /** Holdfast comes first. A value is null if the system could not keep up with a fixed load. */
  readonly values: readonly { readonly system: string; readonly value: number | null }[]
}

export function headlineFigures(recordings: Recordings): Figure[] {
  const of = <Part extends PartName>(part: Part, select: (results: PartResults[Part]) => Figure[]): Figure[] => {
    const recording: Recordings[Part] = recordings[part]
    return recording === undefined ? [] : select(recording.results as PartResults[Part])
  }
  return [
    ...of('store', storeFigures),
    ...of('slow-disk', (results) => slowDiskFigures(results, `Puts/s with ${results.delayMs} ms added to each sync, `)),
    ...of('transactions', transactionFigures),
    ...of('entities', entityFigures),
    ...of('state-size', stateSizeFigures),
    ...of('functions', functionFigures),
    ...of('functions', coldFunctionFigures),
    ...of('webhooks', webhookFigures),
    ...of('rooms', roomFigures),
    ...of('failover', failoverFigures),
  ]
}

export function callersOf(count: number): string {
  return count === 1 ? '1 caller' : `${count} callers`
}

/** Leaves out the systems that were not measured. Holdfast always is, unless a benchmark has renamed a workload. */
function figure(label: string, bySystem: Record<string, number | null | undefined>): Figure {
  if (bySystem[HOLDFAST] === undefined) throw new Error(`the results have no figure for "${label}"`)
  const values = Object.entries(bySystem).flatMap(([system, value]) => (value === undefined ? [] : { system, value }))
  return { label, values }
}

function rateOf<Name extends string>(
  results: readonly { name: Name; perSecond: number }[],
  name: NoInfer<Name>,
): number | undefined {
  return results.find((result) => result.name === name)?.perSecond
}

export function storeFigure(label: string, rows: PartResults['store'], op: string, callers: number): Figure {
  const matching = rows.filter((row) => row.op === op && row.concurrency === callers)
  const rates = Object.entries(STORES).map(([id, name]) => [name, matching.find((row) => row.system === id)?.perSecond])
  return figure(label, Object.fromEntries(rates))
}

function storeFigures(rows: PartResults['store']): Figure[] {
  return [
    ...STORE_CALLERS.map((callers) => storeFigure(`Puts/s, ${callersOf(callers)}`, rows, 'put', callers)),
    storeFigure('Puts/s, 1 caller, first 10 s of a new cluster', rows, 'put, first 10 s', 1),
    ...spreadFigures('Puts/s', rows, 'put'),
    ...STORE_CALLERS.map((callers) => storeFigure(`Gets/s, ${callersOf(callers)}`, rows, 'get', callers)),
    ...spreadFigures('Gets/s', rows, 'get'),
    storeFigure('Gets/s, 1 caller, with a leader lease', rows, 'get, leader lease', 1),
  ]
}

/** One figure for each number of ranges that was measured. */
function spreadFigures(unit: string, rows: PartResults['store'], op: 'put' | 'get'): Figure[] {
  return rows.flatMap((row) => {
    const ranges = new RegExp(`^${op}, (\\d+ ranges)$`).exec(row.op)?.[1]
    return ranges === undefined
      ? []
      : [storeFigure(`${unit}, 64 callers, ${ranges} with spread leaders`, rows, row.op, 64)]
  })
}

export function slowDiskFigures({ rows }: PartResults['slow-disk'], prefix = ''): Figure[] {
  return SLOW_DISK_CALLERS.map((callers) => storeFigure(`${prefix}${callersOf(callers)}`, rows, 'put', callers))
}

function transactionFigures({ transfers }: PartResults['transactions']): Figure[] {
  const postgres = {
    PostgreSQL: rateOf(transfers, 'PostgreSQL, transfer'),
    'PostgreSQL in one statement': rateOf(transfers, 'PostgreSQL, single UPDATE'),
  }
  const holdfast = (name: string) => ({ [HOLDFAST]: rateOf(transfers, name) })
  return [
    figure('Transactions/s, 64 callers, within a range', { ...holdfast('transfer within a range'), ...postgres }),
    figure('Transactions/s, 64 callers, across two ranges', holdfast('transfer across two ranges')),
  ]
}

function entityFigures(results: PartResults['entities']): Figure[] {
  return [
    figure('Entity commands/s, 1 caller', {
      [HOLDFAST]: rateOf(results, 'entity: bet, sequential'),
      stateless: rateOf(results, 'stateless: bet, sequential'),
    }),
    figure('Entity commands/s, 512 callers, 10,000 entities', {
      [HOLDFAST]: rateOf(results, 'entity: bet, 10,000 tables'),
      stateless: rateOf(results, 'stateless: bet, 10,000 tables'),
    }),
    figure('The same, from another process', { [HOLDFAST]: rateOf(results, 'remote entity: bet, 10,000 tables') }),
    figure('Entity commands/s, 512 callers, one entity', {
      [HOLDFAST]: rateOf(results, 'entity: bet, one table'),
      stateless: rateOf(results, 'stateless: bet, one table'),
    }),
  ]
}

function stateSizeFigures(results: PartResults['state-size']): Figure[] {
  const cpuUsOf = (name: string) => results.find((result) => result.name === name)?.cpuUs
  return ['1 KiB', '50 KB'].map((size) =>
    figure(`CPU µs per entity command, state of ${size}`, {
      [HOLDFAST]: cpuUsOf(`entity, ${size}`),
      stateless: cpuUsOf(`stateless, ${size}`),
    }),
  )
}

export function functionFigures(measured: PartResults['functions'], prefix = 'Workflow function runs/s, '): Figure[] {
  const ascending = measured.toSorted((a, b) => a.callers - b.callers)
  return ascending.map(({ callers, results }) =>
    figure(`${prefix}${callersOf(callers)}`, {
      [HOLDFAST]: rateOf(results, 'function, inline steps'),
      DBOS: rateOf(results, 'DBOS, one server'),
      'DBOS with standby': rateOf(results, 'DBOS, standby'),
    }),
  )
}

function coldFunctionFigures(measured: PartResults['functions']): Figure[] {
  const heaviest = measured.toSorted((a, b) => b.callers - a.callers).slice(0, 1)
  const cold = heaviest.map(({ callers, results }) => ({
    callers,
    results: results.map((result) => ({ ...result, ...result.cold })),
  }))
  return functionFigures(cold, 'The same, in the first runs of new processes, ')
}

function webhookFigures(results: PartResults['webhooks']): Figure[] {
  const compare = (label: string, valueIn: (result: PartResults['webhooks'][number]) => number) =>
    figure(label, Object.fromEntries(results.map((result) => [result.name, valueIn(result)])))
  return [
    compare('Webhook service, events/s', warmEventsPerSecond),
    compare('Webhook service, CPU ms for an event and its deletion', cpuMsEachWithDeletion),
  ]
}

function roomFigures(results: PartResults['rooms']): Figure[] {
  const [deployed, alone, colyseus] = ['deployed', 'holdfast', 'colyseus'].map((name) =>
    results.find(({ system }) => system === name),
  )
  const compare = (label: string, valueIn: (result: PartResults['rooms'][number]) => number | null) =>
    figure(label, {
      [HOLDFAST]: deployed && valueIn(deployed),
      'one host without a runner': alone && valueIn(alone),
      Colyseus: colyseus && valueIn(colyseus),
    })
  return [
    compare('Game rooms per core, on two runners', ({ roomsPerCore }) => roomsPerCore),
    compare('Input to screen, p99, ms', ({ play }) => play.p99Ms),
    compare('Bytes/s to each player', ({ bytesDownPerPlayer }) => bytesDownPerPlayer),
  ]
}

function failoverFigures(results: PartResults['failover']): Figure[] {
  const faults = { kill: 'the leader is killed', pause: 'the leader hangs', 'kill-all': 'all nodes crash and restart' }
  return Object.entries(faults).map(([name, description]) =>
    figure(`Write pause when ${description}, ms`, {
      [HOLDFAST]: results.find(({ fault }) => fault === name)?.medianMs,
    }),
  )
}

/** Three significant digits are more than a benchmark can repeat. */
export function formatValue(value: number | null): string {
  return value === null ? 'too slow' : value.toLocaleString('en-US', { maximumSignificantDigits: 3 })
}
