import type { LimitName } from '../../src/common/base/limits.js'

const TIME = 'a measure of time, and no bound'
const NETWORK = 'nothing is encoded for the simulated network'
const DOOR = "the node's end of a client's stream is not simulated"

/** Limits that no simulated run reaches, with the reasons. */
export const limitExceptions: Readonly<Partial<Record<LimitName, string>>> = {
  keyBytesMax: 'a longer key is refused as it is encoded: test/client/keys-and-values',
  messageBytesMax: `${NETWORK}: test/server/grpc/stream`,
  frameBytesMax: `${NETWORK}: test/server/grpc/codec`,
  entryBytesMax: 'no batch is larger than an entry may be: what may exceed it is refused before',
  nodeRequestsInFlightMax: `${DOOR}: test/server/grpc/load`,
  nodeBytesInFlightMax: `${DOOR}: test/server/grpc/load`,
  nodeReplyBytesMax: `${DOOR}: test/server/grpc/load`,
  splitsWaitingMax: 'splits are asked for one at a time: test/store/replicas/parts',
  transfersWaitingMax: 'hand-overs are asked for one at a time: test/store/replicas/transfers',
  tickMs: TIME,
  heartbeatTicks: TIME,
  electionTicksMin: TIME,
  electionTicksMax: TIME,
  loadSampleMs: TIME,
  readPinMs: TIME,
  changesWaitMs: TIME,
  changesIdleMs: TIME,
  defaultTimeoutMs: 'every simulated call names its own',
  timeoutMsMax: 'refused before anything is sent: test/client/bounds',
  versionAheadMsMax: 'clients of a run know versions of its own cluster only: test/store/replicas/versions',
}
