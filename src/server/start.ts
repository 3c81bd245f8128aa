import { fromLeveledLogger, type LeveledLogger } from '../common/base/logger.js'
import { type ExpectedType, expectOptions } from '../common/base/arguments.js'
import type { NodeInfo } from '../common/base/descriptor.js'
import { HoldfastError } from '../common/base/errors.js'
import type { NodeId } from '../common/base/ids.js'
import { limits } from '../common/base/limits.js'
import type { Fatal } from '../common/base/ports.js'
import { PeerIncarnations, declaredLostError } from '../store/storage/peer-incarnations.js'
import { type DataDirectory, openDataDirectory } from '../store/storage/data-directory.js'
import { isDiskFull } from '../store/storage/disk-full.js'
import { writeIdentity } from '../store/storage/identity.js'
import { startClientServer } from './api/client-server.js'
import { startPeerServer } from './peers/peer-server.js'
import type { JoinResponse, JoinRequest } from './peers/peer-types.js'
import { accessHandler } from './access.js'
import { AddressVerifier } from './address-verifier.js'
import {
  addressHere,
  formatAddress,
  type HostPort,
  parseAddress,
  parseDialled,
  refuseOpenListener,
  refuseUnnamed,
} from '../common/process/addresses.js'
import { CleanShutdown } from './clean-shutdown.js'
import { Ending } from './ending.js'
import { refuseSharedPort, startHttp } from './http.js'
import { Membership } from './membership.js'
import { NodeMetrics } from './metrics.js'
import { type OpenNode, openNode } from './node.js'
import { NodeLogger } from '../common/process/node-logger.js'
import { ownIdentity } from './own-identity.js'
import { killingFatal, newBootId, realClock } from './real-ports.js'
import { openSecurity } from './security.js'
import { checkDomains, siteOf } from './site.js'
import { UnaryService } from './unary.js'
import { Watch } from './watch.js'

export interface NodeOptions {
  /** Created if it does not exist, with mode 0700. */
  readonly dataDirectory: string
  /** host:port for clients; port 0 chooses a free one. */
  readonly listen: string
  /** host:port for other nodes; port 0 chooses a free one. */
  readonly peerListen: string
  /** host:port for monitoring: /livez, /readyz, /metrics. Undefined: none. Port 0 chooses a free one. */
  readonly http?: string
  /**
   * Address that clients connect to, if it differs from `listen`. Required if `listen` is a wildcard address such as
   * 0.0.0.0.
   */
  readonly advertise?: string
  /** Address that other nodes connect to, if it differs from `peerListen`. */
  readonly peerAdvertise?: string
  /** Peer addresses of a cluster to join, or of all future members of a new one. */
  readonly join: readonly string[]
  /**
   * Confirms that the node was moved here from another peer address, and no longer runs there. Without it a start at a
   * new address is refused, because the directory could be a copy, which would lock the original out. Default false.
   */
  readonly moved?: boolean
  /**
   * Turns on TLS and rights at all listeners: a folder with ca.crt, tls.crt and tls.key, from `holdfast cert create --node`. Its
   * files may be replaced at any time. Default: none, and only loopback is allowed.
   */
  readonly certs?: string | undefined
  /** Lets anybody do anything without TLS, also outside loopback and in spite of `certs`. Default false. */
  readonly insecure?: boolean
  /** Size of log files; two are created at the first start. Larger batches get larger files. Default 32 MiB. */
  readonly walSegmentBytes?: number
  /** A range that this node leads is split once it takes more bytes than this on disk. Default 64 MiB. */
  readonly rangeMaxBytes?: number | undefined
  /**
   * What this node may fail together with, the widest first: `['region=eu', 'zone=a']`. The replicas of a range are spread
   * over them. Unless the last one is `host=…`, the host of its peer address is added. Default: only that.
   */
  readonly domains?: readonly string[] | undefined
  /**
   * Bytes per second at which this node sends and receives ranges while clients use either end; four times as many if a
   * range is short of a copy. Default 1 MiB; it never sends above 64 MiB.
   */
  readonly snapshotBytesPerSecond?: number | undefined
  /** Receives the node's log, including the audit log. Pass `console` or `pino()`, for example. */
  readonly logger: LeveledLogger
  /** Called for fatal errors, such as a failed fsync. Default: logs the reason and kills this process. */
  readonly fatal?: Fatal
}

export interface RunningNode {
  readonly clientAddress: string
  readonly peerAddress: string
  /** Null if there is no HTTP server. */
  readonly httpAddress: string | null
  /** Null until the node belongs to a cluster. */
  readonly node: NodeId | null
  /** How many replicas it holds now. */
  readonly replicas: number
  /**
   * Resolves if the node had to stop because the other nodes refuse it: its data is older than what they have seen of
   * it, so it may have forgotten votes or acknowledged writes. The error contains the command that lets it rejoin.
   */
  readonly ended: Promise<HoldfastError>
  /**
   * Transfers leadership to other nodes, completes open requests, makes the state durable and closes everything. A
   * second call waits for the first. `handOver` false skips the transfer, which is pointless if all nodes stop. Default
   * true.
   */
  stop(how?: { readonly handOver?: boolean }): Promise<void>
}

const expected = {
  dataDirectory: 'a string',
  listen: 'a string',
  peerListen: 'a string',
  http: 'a string or undefined',
  advertise: 'a string or undefined',
  peerAdvertise: 'a string or undefined',
  join: 'an array of strings',
  moved: 'true or false or undefined',
  certs: 'a string or undefined',
  insecure: 'true or false or undefined',
  walSegmentBytes: 'a positive integer or undefined',
  rangeMaxBytes: 'a positive integer or undefined',
  domains: 'an array of strings or undefined',
  snapshotBytesPerSecond: 'a positive integer or undefined',
  logger: 'an object with debug, info, warn and error methods',
  fatal: 'a function or undefined',
} satisfies Readonly<Record<keyof NodeOptions, ExpectedType>>

const CLOSE_GRACE_MS = 1_000

interface Addresses {
  readonly listen: HostPort
  readonly peerListen: HostPort
  readonly http: HostPort | null
  readonly advertise: HostPort | null
  readonly peerAdvertise: HostPort | null
  readonly join: readonly string[]
}

/**
 * Starts one node in this process. It serves once it belongs to a cluster: through `init`, or by joining.
 *
 * Rejects with a HoldfastError if an option or the data directory is invalid, WRONG_CLUSTER if `join` leads to a
 * different cluster than that of the data directory, DISK_FULL if the disk has no room, or with the error of `listen`.
 * Nothing stays open then.
 */
export async function startNode(options: NodeOptions): Promise<RunningNode> {
  expectOptions(options, expected)
  checkDomains(options.domains ?? [])
  const addresses = addressesOf(options)
  const metrics = new NodeMetrics()
  const open: Closing[] = []
  try {
    const directory = await openDataDirectory(options.dataDirectory, { metrics })
    open.push(() => directory.release())
    return await startIn({ directory, metrics }, options, addresses, open)
  } catch (error) {
    await closeAll(open)
    throw isDiskFull(error as Error) ? noRoom(options.dataDirectory, error) : error
  }
}

/** A node records every start on disk before it contacts others, so on a full disk it can't serve reads either. */
function noRoom(directory: string, cause: unknown): HoldfastError {
  const what = `no space is left on the device of the data directory ${directory}, and a node must write to start`
  return new HoldfastError('DISK_FULL', `${what}. Free some space, then start it again: no data is lost`, { cause })
}

function addressesOf(options: NodeOptions): Addresses {
  const { advertise, peerAdvertise } = options
  const addresses = {
    listen: parseAddress('listen', options.listen),
    peerListen: parseAddress('peer-listen', options.peerListen),
    http: options.http === undefined ? null : parseAddress('http', options.http),
    advertise: advertise === undefined ? null : parseDialled('advertise', advertise),
    peerAdvertise: peerAdvertise === undefined ? null : parseDialled('peer-advertise', peerAdvertise),
    join: options.join.map((address) => formatAddress(parseDialled('join', address))),
  }
  const mayBeOpen = options.insecure === true || options.certs !== undefined
  refuseOpenListener('listen', addresses.listen, mayBeOpen)
  refuseOpenListener('peer-listen', addresses.peerListen, mayBeOpen)
  if (addresses.http !== null) refuseOpenListener('http', addresses.http, mayBeOpen)
  refuseSharedPort(addresses.http, { listen: addresses.listen, 'peer-listen': addresses.peerListen })
  if (addresses.advertise === null) refuseUnnamed('listen', addresses.listen)
  if (addresses.peerAdvertise === null) refuseUnnamed('peer-listen', addresses.peerListen)
  return addresses
}

type Closing = () => Promise<void>

/** Closes everything once, in reverse order. */
async function closeAll(open: Closing[]): Promise<void> {
  for (const close of open.splice(0).reverse()) await close()
}

/** Adds everything that it opens to `opened`, even if it fails half way. */
async function startIn(
  { directory: { files, moveAside }, metrics }: { directory: DataDirectory; metrics: NodeMetrics },
  options: NodeOptions,
  asked: Addresses,
  opened: Closing[],
): Promise<RunningNode> {
  let nodeId: NodeId | null = null
  const logger = new NodeLogger(fromLeveledLogger(options.logger), () => nodeId, realClock)
  opened.push(async () => logger.flush())
  const fatal = options.fatal ?? killingFatal(logger)
  const boot = newBootId()
  const { dataDirectory } = options
  const peerAddress = formatAddress(asked.peerAdvertise ?? asked.peerListen)
  let clientAddressHere = ''
  const security = await openSecurity({
    ...{ certs: options.certs, insecure: options.insecure ?? false, logger, metrics },
    hosts: [asked.advertise ?? asked.listen, asked.peerAdvertise ?? asked.peerListen].map(({ host }) => host),
    core: () => unary.client,
    isOwn: (address) => address === clientAddressHere,
  })
  const { dialer, tls } = security
  opened.push(async () => security.audit.flush())
  const identity = await ownIdentity({ files, dialer, dataDirectory, join: asked.join, peerAddress })
  nodeId = identity.node
  const site = await siteOf(options, (asked.peerAdvertise ?? asked.peerListen).host)
  const bootsSeen = await PeerIncarnations.open(files, { clock: realClock, logger })
  opened.push(() => bootsSeen.close())
  const shutdown = await CleanShutdown.begin(files, identity, logger)
  opened.push(() => shutdown.mark())
  const watch = new Watch({ metrics, isMember: () => membership.identity.node !== null })
  watch.certificates = tls?.certificates ?? null
  opened.push(async () => watch.close())
  let stopped: Promise<void> | null = null
  let handsOver = true
  const stop = ({ handOver = true } = {}): Promise<void> => {
    watch.phase = 'draining'
    handsOver &&= handOver
    stopped ??= closeAll(opened)
    return stopped
  }
  const ending = new Ending({ dataDirectory, logger }, stop)
  let open: OpenNode | null = null
  const addresses = { clientAddress: '', peerAddress: '' }

  const membership = new Membership({
    identity,
    dataDirectory,
    boot,
    hasMoved: options.moved ?? false,
    isKnownToOthers: bootsSeen.hasKnownPeers,
    self: () => addresses,
    join: asked.join,
    dialer,
    logger,
    fatal,
    save: (next) => writeIdentity(files, next),
    becomeMember: async (member) => {
      const { cluster, node } = member
      const self: NodeInfo = { node: node!, pid: process.pid, ...addresses }
      const onRejected = (error: HoldfastError) => ending.rejected(error)
      const { clock } = watch
      const { isSuspect: suspect } = shutdown
      const given = {
        dataDirectory,
        files,
        moveAside,
        self,
        boot,
        dialer,
        security: security.mode,
        limits: limitsOf(options),
      }
      const bootOf = (other: NodeId) => bootsSeen.bootOf(other)
      const parts = { ...given, site, bootOf, roster: bootsSeen, suspect, clock, logger, metrics, fatal, onRejected }
      nodeId = node
      open = await shutdown.opening(() => openNode({ ...parts, identity: member }))
      watch.open = open
      logger.log('info', 'serving', { cluster, node, ...addresses })
    },
    nodes: () => open?.store.hello().nodes ?? [],
    isConnected: (node) => open?.peers.isConnected(node) ?? false,
    nodeSeen: (info) => open?.store.nodeSeen(info),
    admit: (request) => (open === null ? null : admit(open, request)),
  })

  const http =
    asked.http === null
      ? null
      : await startHttp(asked.http, watch, { logger, tls, authenticate: security.authenticateMonitor })
  if (http !== null) opened.push(() => http.close())
  const addressVerifier = new AddressVerifier()
  const peerServer = await startPeerServer({
    ...asked.peerListen,
    tls,
    logger,
    handler: {
      identity: () => open?.peers.identity ?? null,
      admit: async ({ info, incarnation: theirs, history, rival }) => {
        await addressVerifier.check({ info, incarnation: theirs }, dialer)
        await bootsSeen.admit({ node: info.node, incarnation: theirs, history, rival: rival() })
      },
      walSynced: (reached) => {
        if (bootsSeen.isFenced(reached.node)) throw declaredLostError(reached.node)
        bootsSeen.onFrame(reached)
      },
      frame: (frame) => open?.store.receive(frame),
      nodeSeen: (info, rangeVersion) => {
        open?.store.nodeSeen(info, rangeVersion)
        open?.peers.wake(info.node)
      },
      join: (request) => membership.join(request),
      prepare: (request) => membership.promise(request),
      accept: (request) => membership.accept(request),
      bootstrap: (document) => membership.birth(document),
      identify: () => membership.identify(),
    },
  })
  watch.peerServer = peerServer
  opened.push(() => peerServer.close(CLOSE_GRACE_MS))
  opened.push(async () => {
    if (open !== null) await shutdown.closing(() => open!.close())
  })
  const notYet = () => (membership.identity.cluster === null ? null : 'starting')
  const unary: UnaryService = new UnaryService({
    dialer,
    endpoint: () => clientAddressHere,
    status: () => open?.store.status() ?? notYet(),
  })
  const clientServer = await startClientServer({
    ...asked.listen,
    tls,
    logger,
    metrics,
    handler: {
      hello: () => open?.store.hello() ?? notYet(),
      submit: (requests, sink) => open?.store.submit(requests, sink),
      closed: () => {},
      init: (request) => membership.init(request),
      unary,
      auth: accessHandler(security.users),
      authenticate: security.authenticate,
    },
  })
  watch.clients = clientServer
  opened.push(async () => unary.close())
  opened.push(() => clientServer.close(CLOSE_GRACE_MS))
  // While clients are still served, so that they are redirected to the new leaders and no range waits for an election.
  opened.push(async () => {
    if (open !== null && handsOver) await drained(open)
  })
  // The first step of stopping: from then on the node can't become a member, and a store that is being opened can be
  // closed.
  opened.push(() => membership.stop())
  clientAddressHere = addressHere({ host: asked.listen.host, port: clientServer.port })
  addresses.clientAddress = formatAddress(asked.advertise ?? { host: asked.listen.host, port: clientServer.port })
  addresses.peerAddress = formatAddress(asked.peerAdvertise ?? { host: asked.peerListen.host, port: peerServer.port })
  await membership.start()
  if (stopped === null) watch.phase = 'running'
  return {
    ...addresses,
    httpAddress: http?.address ?? null,
    ended: ending.ended,
    get node() {
      return membership.identity.node
    },
    get replicas() {
      return open?.store.replicaCount ?? 0
    },
    stop,
  }
}

/** Transfers leadership of all ranges, as far as other nodes can take over. */
function drained({ store }: OpenNode): Promise<void> {
  return new Promise((resolve) => store.drain(resolve))
}

function admit({ store, peers }: OpenNode, request: JoinRequest): Promise<JoinResponse> {
  return new Promise((resolve, reject) => {
    store.join(request, (result) => {
      const { cluster, nodes } = store.hello()
      if (result.kind === 'joined') return resolve({ kind: 'joined', cluster, node: result.node, nodes })
      const leader =
        result.leader === null || result.leader === peers.identity.node ? undefined : store.node(result.leader)
      if (leader === undefined)
        return reject(new HoldfastError('UNAVAILABLE', 'the meta range has no leader at the moment'))
      resolve({ kind: 'redirect', peerAddress: leader.peerAddress })
    })
  })
}

function limitsOf({ walSegmentBytes = limits.walSegmentBytes, rangeMaxBytes, snapshotBytesPerSecond }: NodeOptions): typeof limits {
  const splitBytes = rangeMaxBytes ?? limits.splitBytes
  const paced = snapshotBytesPerSecond ?? limits.snapshotThrottledBytesPerSecond
  return { ...limits, walSegmentBytes, splitBytes, snapshotThrottledBytesPerSecond: paced }
}
