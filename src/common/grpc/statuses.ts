import '../process/bundled-require.js'
import * as grpc from '@grpc/grpc-js'
import { type ErrorCode, errorCatalogue, HoldfastError, isErrorCode } from '../base/errors.js'
import { WireError } from '../protocol/wire/reader.js'

/** The keys of the trailing metadata of a failed call. */
export const CODE_KEY = 'holdfast-code'
export const APPLIED_KEY = 'holdfast-may-have-been-applied'
export const RETRY_KEY = 'holdfast-retry-after-ms'

const DETAILS_CHARACTERS_MAX = 2_000

export interface Status {
  readonly code: grpc.status
  readonly details: string
  readonly metadata: grpc.Metadata
}

/** The gRPC status of an error, from the error catalogue, with Holdfast's own code and details in trailing metadata. */
export function statusOf(error: HoldfastError): Status {
  const metadata = new grpc.Metadata()
  metadata.set(CODE_KEY, error.code)
  metadata.set(APPLIED_KEY, String(error.mayHaveBeenApplied))
  if (error.retryAfterMs !== undefined) metadata.set(RETRY_KEY, String(Math.ceil(error.retryAfterMs)))
  return { code: grpc.status[errorCatalogue[error.code].grpc], details: wellFormed(error.message), metadata }
}

/** grpc-js encodes the details with encodeURI, which throws on an unpaired surrogate. */
function wellFormed(text: string): string {
  return Buffer.from(text.slice(0, DETAILS_CHARACTERS_MAX)).toString()
}

/** Converts anything thrown while serving a call into a HoldfastError that can be sent to the caller. */
export function holdfastErrorOf(error: unknown): HoldfastError {
  if (error instanceof HoldfastError) return error
  if (error instanceof WireError)
    return new HoldfastError('INVALID_ARGUMENT', `the message is malformed: ${error.message}`)
  return new HoldfastError('INTERNAL', error instanceof Error ? error.message : String(error), { cause: error })
}

/** Converts the gRPC status of a failed call into a HoldfastError whose message begins with the server's address. */
export function errorFromStatus(address: string, error: grpc.StatusObject | grpc.ServiceError): HoldfastError {
  const named = error.metadata?.get(CODE_KEY)[0]
  const retry = Number(error.metadata?.get(RETRY_KEY)[0])
  const code = isErrorCode(named) ? named : codeOf(error.code)
  const details = { cause: error, ...(Number.isFinite(retry) ? { retryAfterMs: retry } : {}) }
  return new HoldfastError(code, `${address}: ${simplifyDetails(error.details)}`, details)
}

/**
 * Classifies an error from `errorFromStatus`. 'node' means that the node replied with an error. 'connection' means that
 * no connection was established, so nothing was sent. 'call' means that the call broke off, so its outcome is unknown.
 */
export function failureSource({ cause }: HoldfastError): 'node' | 'connection' | 'call' {
  const { metadata, details = '' } = (cause ?? {}) as Partial<grpc.ServiceError>
  if (isErrorCode(metadata?.get(CODE_KEY)[0])) return 'node'
  return /^(No connection established|Name resolution failed)/.test(details) ? 'connection' : 'call'
}

/** The error code for calls that failed in gRPC, without an answer from Holdfast. */
function codeOf(status: grpc.status): ErrorCode {
  if (status === grpc.status.DEADLINE_EXCEEDED) return 'DEADLINE_EXCEEDED'
  if (status === grpc.status.RESOURCE_EXHAUSTED) return 'TOO_LARGE'
  if (status === grpc.status.CANCELLED) return 'CANCELLED'
  return 'UNAVAILABLE'
}

/**
 * Rewrites the error details of grpc-js for people. It also removes timestamps, so that the same failure always has the
 * same message.
 */
export function simplifyDetails(details: string): string {
  return details
    .replace(/^No connection established\. Last error: (?!null)(Error: )?/, '')
    .replace(/^Getting metadata from plugin failed with error: /, '')
    .replace(/^.*SSL routines.*(wrong version number|packet length too long).*/s, 'it does not speak TLS')
    .replace(
      /^(self-signed certificate in|unable to verify the first|unable to get local issuer) .*/,
      'its certificate is not signed by any CA in ca.crt',
    )
    .replace(
      /^The server does not implement the method .*/,
      'a node answers here, but this is the wrong port: check the client and peer addresses',
    )
    .replace(/\. Resolution note: $/, '')
    .replace(/ \(\d{4}-\d\d-\d\dT[\d:.]+Z\)/g, '')
}
