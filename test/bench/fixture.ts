/** Made-up results of the benchmarks. */
import type { Environment, Recording, Recordings } from '../../bench/lib/headline/recordings.js'

export const environment: Environment = {
  version: '1.2.3',
  commit: 'abcd1234',
  hasUncommittedChanges: false,
  date: '2030-01-02',
  node: '20.0.0',
  cores: 2,
  cpu: 'Example CPU',
  memoryGiB: 8,
  versions: { etcd: '3.0.0', PostgreSQL: '15.0', DBOS: '5.0.0', Colyseus: '0.18.0' },
}

function recording<Results>(name: string, results: Results): Recording<Results> {
  return { command: `npm run bench -- ${name}`, environment, results }
}

function storeRow<Op extends string>(system: string, op: Op, concurrency: number, perSecond: number) {
  return { system, op, concurrency, perSecond, p50Ms: 1.5, p99Ms: 12.34 }
}

function workload(name: string, perSecond: number) {
  const sample = { perSecond, p50Ms: 1, p99Ms: 2, clientCpuUs: 3, serverCpuUs: 4 }
  return { name, ...sample, cold: { ...sample, perSecond: perSecond / 5 }, ratio: null, cpuRatio: null }
}

function hostRow(size: number, callers: number, perSecondByRound: number[]) {
  return { size, callers, perSecondByRound, p50Ms: 1, p99Ms: 2, cpuPercents: [15], callersCpuPercent: 5, shards: [64] }
}

export const scaleResults = {
  quotaPercent: 15,
  callersPerProcess: 10,
  nodes: [],
  hosts: [hostRow(1, 10, [90, 110]), hostRow(1, 20, [120, 120]), hostRow(2, 20, [160, 200])],
}

/** etcd and Colyseus were skipped, and PostgreSQL has no figures for 512 callers. */
export const recordings = {
  store: recording('store', [
    ...[1, 64, 512].map((callers) => storeRow('holdfast', 'put', callers, 101 * callers)),
    ...[1, 64, 512].map((callers) => storeRow('holdfast', 'get', callers, 300 * callers)),
    ...[1, 64].map((callers) => storeRow('postgres', 'put', callers, 200 * callers)),
    storeRow('holdfast', 'put, first 10 s', 1, 50),
    storeRow('holdfast', 'put, 100 ranges', 64, 3_000),
    storeRow('holdfast', 'get, leader lease', 1, 600),
    storeRow('holdfast', 'get, 100 ranges', 64, 9_000),
  ]),
  'slow-disk': recording('slow-disk', {
    delayMs: 2,
    serialSyncs: { holdfast: 1, postgres: 2 },
    rows: [1, 64].flatMap((callers) => [
      storeRow('holdfast', 'put', callers, 40 * callers),
      storeRow('postgres', 'put', callers, 30 * callers),
    ]),
  }),
  'state-size': recording('state-size', [
    { name: 'entity, 1 KiB', perSecond: 900, p99Ms: 1, cpuUs: 10 },
    { name: 'stateless, 1 KiB', perSecond: 800, p99Ms: 2, cpuUs: 20 },
    { name: 'entity, 50 KB', perSecond: 700, p99Ms: 3, cpuUs: 30 },
    { name: 'stateless, 50 KB', perSecond: 600, p99Ms: 4, cpuUs: 40 },
  ]),
  functions: recording('functions', [
    { callers: 128, results: [workload('function, inline steps', 500), workload('DBOS, one server', 100)] },
    { callers: 1, results: [workload('function, inline steps', 50), workload('DBOS, one server', 90)] },
  ]),
  rooms: recording('rooms', [
    {
      system: 'deployed',
      roomsPerCore: null,
      bytesDownPerPlayer: 1_000,
      usage: { hostCpu: 1, nodesCpu: 1, runnerCpu: 0, bytesDown: 8_000, bytesUp: 100 },
      play: { ticksPerSecondMin: 10, updatesPerSecond: 10, p50Ms: 100, p99Ms: 200 },
    },
  ]),
  ranges: recording('ranges', {
    'CPU when idle, % of a core': { 1: 2, 1000: 3 },
    'memory of the largest node, MB': { 1: 50, 1000: 150 },
    'puts per second, concurrency 64': { 1: 4_000, 1000: 1_000 },
    'kill -9: all re-elected, ms': { 1: 100, 1000: 200 },
    'restart: time until ready, ms': { 1: 1_000, 1000: 2_000 },
  }),
  scale: recording('scale', scaleResults),
} satisfies Recordings
