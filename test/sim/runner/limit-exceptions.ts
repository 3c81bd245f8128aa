import type { LimitName } from '../../../src/common/base/limits.js'

const TIME = 'a timing parameter, not a bound'
const TRANSACTIONS = 'transactions have a simulation and scenarios of their own: test/sim/transactions'
const NETWORK = 'the simulated network does not encode messages'
const CLIENT_STREAM = 'the server side of client streams is not simulated'

/** The limits that no simulation reaches. Each has a reason and, where one exists, the test that covers it instead. */
export const limitExceptions: Readonly<Partial<Record<LimitName, string>>> = {
  keyBytesMax: 'the client rejects a longer key while encoding it: test/client/keys-and-values',
  messageBytesMax: `${NETWORK}: test/server/grpc/stream`,
  frameBytesMax: `${NETWORK}: test/server/grpc/codec`,
  entryBytesMax: 'a request that could exceed it is rejected by a smaller limit first',
  nodeRequestsInFlightMax: `${CLIENT_STREAM}: test/server/grpc/load`,
  nodeBytesInFlightMax: `${CLIENT_STREAM}: test/server/grpc/load`,
  nodeReplyBytesMax: `${CLIENT_STREAM}: test/server/grpc/load`,
  splitsWaitingMax: 'the simulator requests one split at a time: test/store/replicas/components',
  transfersWaitingMax: 'the simulator requests one leadership transfer at a time: test/store/replicas/leader-transfers',
  deadlineBytesMax: 'TTLs have a simulation of their own: test/sim/ttl',
  openTransactionsMax: TRANSACTIONS,
  openTransactionBytesMax: TRANSACTIONS,
  lockWaitBytesMax: TRANSACTIONS,
  tickMs: TIME,
  heartbeatTicks: TIME,
  electionTicksMin: TIME,
  electionTicksMax: TIME,
  loadSampleMs: TIME,
  readPinMs: TIME,
  changesWaitMs: TIME,
  changesIdleMs: TIME,
  purgeIntervalMs: `${TIME}: test/sim/ranges/purge`,
  defaultTimeoutMs: 'every simulated call sets its own timeout',
  timeoutMsMax: 'the client rejects a longer timeout before sending: test/client/bounds',
  versionAheadMsMax: 'simulated clients only see versions from their own cluster: test/store/replicas/versions',
}
