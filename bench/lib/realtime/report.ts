import { printTable } from '../report.js'
import { INPUTS_PER_SECOND, type PlayStats } from './bots.js'
import { totalCpu, type Usage } from './meter.js'
import { ROOM_PLAYERS, TICKS_PER_SECOND } from './rules.js'
import type { StoreWrites } from './store-writes.js'

export interface RoomsResult {
  readonly usage: Usage
  readonly play: PlayStats
  /** Null if the system stores nothing. */
  readonly writes: StoreWrites | null
  readonly violations: readonly string[]
}

export interface IdleResult {
  readonly usage: Usage
  readonly hostBytes: number
  readonly runnerBytes: number
  readonly violations: readonly string[]
}

export interface RoomsSummary extends Pick<RoomsResult, 'usage' | 'play'> {
  readonly system: string
  /** By the CPU time of all servers. Null if the rooms did not hold their tick rate. */
  readonly roomsPerCore: number | null
  readonly bytesDownPerPlayer: number
}

/** The edges of a measurement can cut off a tick, and a timer of Node.js runs a little slow. */
const RATE_MIN = 0.95 * TICKS_PER_SECOND
const DURABILITY = `Colyseus stores nothing: a crash or a deploy loses its rooms.
Holdfast writes a checkpoint of each room to three nodes every second, and commits every goal and arrival.`

export function printRooms(results: ReadonlyMap<string, RoomsResult>, rooms: number): void {
  const players = rooms * ROOM_PLAYERS
  const perCore = (result: RoomsResult, cores: number) => (hasHeldRate(result) ? Math.round(rooms / cores) : 'too slow')
  const perRoom = (rate: number | undefined) => (rate === undefined ? 'none' : (rate / rooms).toFixed(2))
  printColumns(`${rooms} rooms of ${ROOM_PLAYERS} players, ${INPUTS_PER_SECOND} inputs/s each`, results, {
    [`rooms per core at ${TICKS_PER_SECOND} Hz`]: (result) => perCore(result, totalCpu(result.usage)),
    'the same, counting only the game server': (result) => perCore(result, result.usage.hostCpu),
    ...CPU_ROWS,
    'ticks per second, slowest room': ({ play }) => play.ticksPerSecondMin.toFixed(1),
    'updates per player and second': ({ play }) => play.updatesPerSecond.toFixed(1),
    'input to screen, p50 / p99 ms': ({ play }) => `${Math.round(play.p50Ms)} / ${Math.round(play.p99Ms)}`,
    'checkpoints per room and second': ({ writes }) => perRoom(writes?.checkpointsPerSecond),
    'shard records written with them': ({ writes }) => perRoom(writes?.shardRecordsPerSecond),
    'bytes per player and second, down / up': ({ usage }) => trafficOf(usage, players),
  })
  if (![...results.values()].every(hasHeldRate))
    console.log(`"too slow": the rooms did not hold ${TICKS_PER_SECOND} Hz on this machine; lower --rooms`)
  const colyseus = results.get('colyseus')
  if (colyseus === undefined) return
  for (const [name, result] of results) {
    if (result === colyseus || !hasHeldRate(result) || !hasHeldRate(colyseus)) continue
    const ratio = totalCpu(colyseus.usage) / totalCpu(result.usage)
    console.log(`${name} runs ${ratio.toFixed(2)} times as many rooms per core as Colyseus (target: at least 0.5)`)
  }
  console.log(DURABILITY)
}

export function summarizeRooms(results: ReadonlyMap<string, RoomsResult>, rooms: number): RoomsSummary[] {
  return [...results].map(([system, result]) => ({
    system,
    usage: result.usage,
    play: result.play,
    roomsPerCore: hasHeldRate(result) ? rooms / totalCpu(result.usage) : null,
    bytesDownPerPlayer: result.usage.bytesDown / (rooms * ROOM_PLAYERS),
  }))
}

export function printIdle(results: ReadonlyMap<string, IdleResult>, sockets: number): void {
  const kibEach = (bytes: number) => (bytes / 1_024 / sockets).toFixed(1)
  printColumns(`${sockets} idle sockets`, results, {
    'KiB per socket, game server': ({ hostBytes }) => kibEach(hostBytes),
    'KiB per socket, runner': ({ runnerBytes }) => (runnerBytes === 0 ? '' : kibEach(runnerBytes)),
    'CPU µs per socket and second': ({ usage }) => ((1e6 * totalCpu(usage)) / sockets).toFixed(1),
    ...CPU_ROWS,
    'bytes per socket and second, down / up': ({ usage }) => trafficOf(usage, sockets),
  })
}

const CPU_ROWS: Rows<{ readonly usage: Usage }> = {
  'CPU of the game server, % of a core': ({ usage }) => percentOf(usage.hostCpu),
  'CPU of the three nodes': ({ usage }) => percentOf(usage.nodesCpu),
  'CPU of the runners': ({ usage }) => percentOf(usage.runnerCpu),
}

type Rows<Result> = Readonly<Record<string, (result: Result) => string | number>>

/** Prints one column for each system, and leaves out the rows that apply to none. */
function printColumns<Result>(title: string, results: ReadonlyMap<string, Result>, rows: Rows<Result>): void {
  const lines = Object.entries(rows).map(([label, cellOf]) => [label, ...[...results.values()].map(cellOf)])
  const filled = lines.filter(([, ...cells]) => cells.some((cell) => cell !== ''))
  printTable([title, ...results.keys()], filled)
}

/** A server that skips ticks or updates saves CPU time, so its figure would mean nothing. */
function hasHeldRate({ play }: RoomsResult): boolean {
  return play.ticksPerSecondMin >= RATE_MIN && play.updatesPerSecond >= RATE_MIN
}

function percentOf(cores: number): string {
  return cores === 0 ? '' : (100 * cores).toFixed(1)
}

function trafficOf({ bytesDown, bytesUp }: Usage, sockets: number): string {
  return `${Math.round(bytesDown / sockets)} / ${Math.round(bytesUp / sockets)}`
}
