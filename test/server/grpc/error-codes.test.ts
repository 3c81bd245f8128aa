import { expect, it } from 'vitest'
import { type ErrorCode, errorCatalogue, errorCodes } from '../../../src/common/base/errors.js'
import { NO_VERSION } from '../../../src/common/base/ids.js'
import { loadDefinitions } from '../../../src/common/grpc/proto-files.js'
import { decodeServerFrame, encodeReplies } from '../../../src/common/protocol/server-frames.js'

/** The codes of the previous release, whose clients drop their stream if they receive any other. */
const BASE_CODES = `NOT_LEADER RANGE_MOVED OUT_OF_ORDER CONDITION_FAILED CONFLICT TOO_LARGE INVALID_ARGUMENT
  OVERLOADED DISK_FULL DATA_LOSS UNAVAILABLE DEADLINE_EXCEEDED OUTCOME_UNKNOWN SESSION_EXPIRED COMPACTED WRONG_CLUSTER
  CLOCK_SKEW PERMISSION_DENIED UNAUTHENTICATED CANCELLED COMMAND_FAILED SUSPENDED INTERNAL
  NOT_FOUND FAILED_PRECONDITION`.split(/\s+/)

interface Frame {
  replies: { error: { code: ErrorCode; newerCode?: string } }[]
}

const { Connect } = loadDefinitions('holdfast/v1/holdfast.proto')['holdfast.v1.Stream'] as unknown as {
  Connect: { responseDeserialize(bytes: Buffer): Frame; responseSerialize(frame: Frame): Buffer }
}

function frameWith(code: ErrorCode): Frame {
  const error = { code, message: 'why', retryAfterMs: null, routes: [], failed: [] }
  return Connect.responseDeserialize(encodeReplies([{ id: 1, version: NO_VERSION, kind: 'error', error }])[0]!)
}

it.each(errorCodes)('sends %s as a code that every client knows, and treats alike', (code) => {
  const sent = frameWith(code).replies[0]!.error.code
  const { retry, mayHaveBeenApplied } = errorCatalogue[code]
  expect(BASE_CODES).toContain(sent)
  expect(errorCatalogue[sent]).toMatchObject({ retry, mayHaveBeenApplied })
})

it.each([
  ['NOT_FOUND', 'NOT_FOUND'],
  ['FROM_A_LATER_RELEASE', 'INVALID_ARGUMENT'],
])('reads INVALID_ARGUMENT with the newer code %s as %s', (newerCode, code) => {
  const frame = frameWith('INVALID_ARGUMENT')
  frame.replies[0]!.error.newerCode = newerCode
  expect(decodeServerFrame(Connect.responseSerialize(frame)).replies).toMatchObject([{ error: { code } }])
})
