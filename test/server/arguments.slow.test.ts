import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { workflow } from '../../src/app/index.js'
import { HoldfastClient } from '../../src/client/holdfast.js'
import * as client from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import * as server from '../../src/server/index.js'
import { checkLocality } from '../../src/server/node/locality.js'
import * as testing from '../../src/testing/index.js'
import { List } from '../app/runtime/entities/fixtures.js'
import { ModelCluster } from '../client/model-cluster.js'

type Args = readonly unknown[]
type Call = (...args: never[]) => unknown

/**
 * A valid call of a function, from which invalid ones are derived. Where a valid call would start something, its
 * arguments pass validation but fail later.
 */
interface CallCase {
  readonly call: Call
  readonly args: Args
  /** Completes whatever the call has started. */
  readonly finish?: (result: unknown) => Promise<unknown>
}

const INVALID_PATH = '/dev/null/nowhere'
const UNREACHABLE = '127.0.0.1:1'
/** Values that untyped callers might pass. None of them is a usable file name. */
const JUNK_VALUES: readonly unknown[] = [
  undefined,
  null,
  -1,
  7,
  1.5,
  Number.NaN,
  7n,
  INVALID_PATH,
  true,
  {},
  [],
  [null],
  { odd: 1 },
  () => 1,
  Symbol('odd'),
]

const callOptions = { timeout: 1_000, signal: new AbortController().signal }
const faults = [
  { kind: 'partition', target: 1, shape: 'peers', at: 1, duration: '1s' },
  { kind: 'clock skew', target: 'leader', offset: '-1s', at: 1, duration: 1 },
  { kind: 'slow network', delay: 1, loss: 0.1, at: 1, duration: 1 },
]
const simulated = testing.simulate({ seed: 1 })

const functions: Record<string, CallCase> = {
  connect: {
    call: client.connect,
    args: [{ endpoints: [UNREACHABLE], timeout: 20, codec: 'json', signal: callOptions.signal }],
  },
  checkReplay: {
    // A definition is opaque, so it is replaced only as a whole.
    call: (journal: never, definition = workflow('idle', async () => {})) => testing.checkReplay(definition, journal),
    args: [
      { workflow: 'idle', id: 'a', version: 1, round: 0, turns: [{ at: 1, steps: [], ending: 'returned' }] },
      undefined,
    ],
  },
  outsideTransaction: { call: client.outsideTransaction, args: [() => 1] },
  initCluster: {
    call: client.initCluster,
    args: [[UNREACHABLE], { replicas: 3, splitAt: ['m'], timeout: 100 }],
  },
  startNode: {
    call: server.startNode,
    args: [
      {
        dataDir: INVALID_PATH,
        listen: '127.0.0.1:0',
        peerListen: '127.0.0.1:0',
        http: '127.0.0.1:0',
        advertise: UNREACHABLE,
        peerAdvertise: UNREACHABLE,
        join: [UNREACHABLE],
        moved: false,
        insecure: false,
        walSegmentBytes: 4_194_304,
        logger: { debug() {}, info() {}, warn() {}, error() {} },
        fatal: () => {},
      },
    ],
  },
  startLocalCluster: { call: startLocalCluster, args: [{ nodes: 99 }] },
  simulate: {
    call: testing.simulate,
    args: [{ seed: 1, nodes: 3, faults, faultDuration: 1, keepEvents: 1 }],
  },
  testEntity: { call: testing.testEntity, args: [Object.assign(Object.create(null), List), 'a'] },
}

/** Avoids the default options, with which the call would start a real cluster and take seconds. */
function startLocalCluster(options: object | undefined): unknown {
  const isDefault = options === undefined || (options?.constructor === Object && Object.keys(options).length === 0)
  return testing.startLocalCluster(isDefault ? { nodes: 0 } : options)
}

/** A case for a method of `db` or `db.cluster`, with a model cluster of its own. */
function clientCase(name: keyof client.Holdfast | keyof client.ClusterApi, args: Args): CallCase {
  const cluster = new ModelCluster()
  const db = new HoldfastClient(cluster.core, 'msgpack')
  const call = (...input: never[]) =>
    name in db.cluster
      ? (db.cluster[name as keyof client.ClusterApi] as Call)(...input)
      : (db[name as keyof client.Holdfast] as Call)(...input)
  return {
    call,
    args,
    finish: async (result) =>
      cluster.run(
        name === 'scan' || name === 'watch' ? takeAll(result as AsyncIterable<unknown>) : Promise.resolve(result),
      ),
  }
}

async function takeAll(entries: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of entries);
}

const read = { ...callOptions, consistency: 'linearizable', raw: false }
const methods: Record<string, () => CallCase> = {
  put: () =>
    clientCase('put', ['a', 1, { ...callOptions, codec: 'json', ifVersion: 0, ifAbsent: true, returnCurrent: true }]),
  get: () => clientCase('get', ['a', read]),
  getEntry: () => clientCase('getEntry', ['a', read]),
  getMany: () => clientCase('getMany', [['a', ['b', 1]], read]),
  increment: () => clientCase('increment', ['n', 2, { ...callOptions, codec: 'json' }]),
  expire: () => clientCase('expire', ['a', '1m', { ...callOptions, ifVersion: 0 }]),
  count: () => clientCase('count', [{ ...callOptions, prefix: 'a', consistency: 'linearizable' }]),
  delete: () => clientCase('delete', ['a', { ...callOptions, ifVersion: 0 }]),
  watch: () => clientCase('watch', [{ ...callOptions, prefix: 'a', from: 'not a cursor', batch: { maxSize: 1 } }]),
  scan: () =>
    clientCase('scan', [{ ...read, start: 'a', end: 'b', limit: 3, reverse: false, keysOnly: true, keyType: 'raw' }]),
  scanPage: () => clientCase('scanPage', [{ ...read, prefix: 'a', limit: 3, cursor: null }]),
  deleteRange: () => clientCase('deleteRange', [{ ...callOptions, start: 'a', end: 'b' }]),
  snapshot: () => clientCase('snapshot', [[{ prefix: 'a' }], () => 1, callOptions]),
  openSnapshot: () => clientCase('openSnapshot', [[{ prefix: 'a' }], callOptions]),
  bucket: () => clientCase('bucket', [['files']]),
  transaction: () => clientCase('transaction', [() => 1, { ...callOptions, maxAttempts: 2 }]),
  batch: () =>
    clientCase('batch', [
      [{ put: 'a', value: 1 }, { delete: 'b' }, { check: 'c', ifAbsent: true }],
      { ...callOptions, codec: 'json' },
    ]),
  lock: () => clientCase('lock', ['a', { ...callOptions, ttl: '10s' }]),
  tryLock: () => clientCase('tryLock', ['a', { ...callOptions, ttl: '10s' }]),
  election: () => clientCase('election', ['a']),
  discardLost: () => clientCase('discardLost', [2, callOptions]),
  split: () => clientCase('split', ['m', callOptions]),
  transferLeader: () => clientCase('transferLeader', [{ range: 2, to: 2 }, callOptions]),
  placement: () => clientCase('placement', [{ ...callOptions, dryRun: true }]),
  explain: () => clientCase('explain', [2, callOptions]),
  configure: () => clientCase('configure', [{ replicas: 3, deadAfter: 10_000, paused: false }, callOptions]),
  drain: () => clientCase('drain', [2, { ...callOptions, force: true }]),
  decommission: () => clientCase('decommission', [2, callOptions]),
  recommission: () => clientCase('recommission', [2, callOptions]),
  planRecovery: () => clientCase('planRecovery', [callOptions]),
  recover: () => clientCase('recover', [{ lost: [2, 3] }, callOptions]),
  compact: () => clientCase('compact', [1, callOptions]),
  finalizeUpgrade: () => clientCase('finalizeUpgrade', [callOptions]),
  recoveries: () => clientCase('recoveries', [callOptions]),
  ranges: () => clientCase('ranges', [callOptions]),
  status: () => clientCase('status', [callOptions]),
  outageSignal: () => clientCase('outageSignal', []),
  close: () => clientCase('close', []),
}

const inSimulation: Record<string, CallCase> = {
  run: { call: simulated.run.bind(simulated), args: [async () => 1, { timeout: 10_000 }] },
  verify: { call: simulated.verify.bind(simulated), args: [{ timeout: 10_000 }] },
  crash: { call: simulated.crash.bind(simulated), args: [1] },
  restart: { call: simulated.restart.bind(simulated), args: [1] },
  pause: { call: simulated.pause.bind(simulated), args: [1] },
  resume: { call: simulated.resume.bind(simulated), args: [1] },
  partition: { call: simulated.partition.bind(simulated), args: ['leader', 'isolate'] },
  inject: { call: simulated.inject.bind(simulated), args: [{ kind: 'disk full', target: 1 }] },
  // Time does not pass here, so a valid call would wait for ever.
  'clock.sleep': { call: simulated.clock.sleep, args: [1], finish: (result) => Promise.race([result, setImmediate()]) },
  'clock.setTimer': { call: simulated.clock.setTimer, args: [1, () => {}] },
}

/** Yields copies of a value in which one part, at any depth, is replaced by a junk value. */
function* mutations(value: unknown, depth = 0): Generator<unknown> {
  if (depth > 0) yield* JUNK_VALUES
  if (typeof value !== 'object' || value === null || (value.constructor !== Object && !Array.isArray(value))) return
  for (const [name, part] of Object.entries(value)) {
    for (const other of mutations(part, depth + 1)) {
      yield Array.isArray(value) ? value.with(Number(name), other) : { ...value, [name]: other }
    }
  }
}

/** The error of the call, or null. */
async function errorOf({ args, call, finish = async (result) => result }: CallCase): Promise<unknown> {
  try {
    await finish(call(...(args as never[])))
    return null
  } catch (error) {
    return error
  }
}

async function unexpectedErrors(createCase: () => CallCase): Promise<string[]> {
  const unexpected: string[] = []
  for (const args of mutations(createCase().args)) {
    const error = await errorOf({ ...createCase(), args: args as Args })
    if (error === null || error instanceof HoldfastError) continue
    if (error instanceof Error && error.name === 'DivergenceError') continue
    // A plain Error comes from the system or from whatever was started. This test looks for TypeError and the like.
    if (error instanceof Error && error.name === 'Error') continue
    unexpected.push(
      String((error as Error).stack)
        .split('\n', 3)
        .join(' '),
    )
  }
  return [...new Set(unexpected)]
}

describe('argument validation for untyped callers', () => {
  it('covers every exported function', () => {
    const isClass = (each: unknown) => /^class\b/.test(String(each))
    const exported = Object.entries({ ...client, ...server, ...testing }).filter(
      ([, each]) => typeof each === 'function' && !isClass(each),
    )
    expect(exported.map(([name]) => name).sort()).toEqual(Object.keys(functions).sort())
    const { core } = new ModelCluster()
    const db = new HoldfastClient(core, 'msgpack')
    const methodNames = [db, db.cluster].flatMap((each) => Object.getOwnPropertyNames(Object.getPrototypeOf(each)))
    expect(new Set(methodNames)).toEqual(new Set(['constructor', ...Object.keys(methods)]))
  })

  it('names the value and what was expected', async () => {
    const { call: getMany } = clientCase('getMany', [])
    const messageOf = async (call: Call, input: unknown) => ((await errorOf({ call, args: [input] })) as Error).message
    expect(await messageOf(getMany, 'x')).toBe('keys is "x"; expected an array')
    expect(await messageOf(client.initCluster, { endpoints: [UNREACHABLE] })).toBe(
      `address is {"endpoints":["${UNREACHABLE}"]}; expected host:port or an array of these`,
    )
    expect(await messageOf(server.startNode, { directory: INVALID_PATH })).toMatch(
      /^there is no option "directory"; expected dataDir/,
    )
    expect(() => checkLocality(['zone=a', 'zone=b'])).toThrow('expected each name once')
    expect(await messageOf(testing.simulate, { seed: 1, faults: [{ kind: 'flood' }] })).toMatch(
      /^kind is "flood"; expected one of crash, /,
    )
  })

  it.each([
    [[], 'address is empty; expected at least one host:port'],
    [`${UNREACHABLE},`, '"" of address is not an address'],
    ['http://127.0.0.1:1', '"http://127.0.0.1:1" of address is not an address'],
    [UNREACHABLE, 'timeout is -1; expected a duration'],
  ])('rejects initCluster(%j)', async (address, message) => {
    await expect(client.initCluster(address, { timeout: -1 })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(message),
    })
  })

  it('names the environment variable that holds the invalid value', async () => {
    vi.stubEnv('HOLDFAST_ENDPOINTS', 'localhost')
    await expect(client.connect()).rejects.toThrow(
      '"localhost" of HOLDFAST_ENDPOINTS is not an address; expected host:port',
    )
    vi.unstubAllEnvs()
  })

  it.each(Object.keys(functions))('%s', async (name) => {
    expect(await unexpectedErrors(() => functions[name]!)).toEqual([])
  })

  it.each(Object.keys(methods))('db.%s', async (name) => {
    expect(await unexpectedErrors(methods[name]!)).toEqual([])
  })

  it.each(Object.keys(inSimulation))('simulated cluster: %s', async (name) => {
    expect(await unexpectedErrors(() => inSimulation[name]!)).toEqual([])
  })
})
