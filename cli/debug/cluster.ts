import { get as httpGet, type IncomingMessage } from 'node:http'
import { get as httpsGet } from 'node:https'
import { text } from 'node:stream/consumers'
import type { PeerCertificate } from 'node:tls'
import type { CredentialOptions } from '../../src/client/credentials.js'
import { dialerOptionsFor } from '../../src/client/credentials.js'
import type { ClusterStatus, RecoveryReport } from '../../src/client/index.js'

/** Removes user data from a status report. Range bounds are user keys, so only the order of the ranges is kept. */
export function statusWithoutKeys({ cluster, nodes, ranges }: ClusterStatus) {
  return {
    cluster,
    nodes,
    ranges: ranges.map(({ id, generation, leader, members, historyHeldMs, isMerging, states }) => ({
      ...{ id, generation, leader, members, historyHeldMs, isMerging },
      // A digest is a hash of user data. Report only which replicas agree.
      states: states.map(({ digest, ...state }) => ({
        ...state,
        sameDigestAsNode: states.find((other) => other.digest === digest)!.node,
      })),
    })),
  }
}

export function recoveriesWithoutKeys(recoveries: readonly RecoveryReport[]) {
  return recoveries.map(({ timestamp, lost, missing }) => ({
    atMs: timestamp,
    lost,
    missingAfter: missing.map(({ after }) => after),
  }))
}

/**
 * Fetches a page from a node's monitoring port, and returns its probe result or Holdfast's own metrics, line by line.
 * Any HTTP status other than 200 is an error, except for 503 from a health probe.
 */
export async function fetchPage(
  { address, path }: { address: string; path: string },
  { credentials, timeoutMs }: { credentials: CredentialOptions; timeoutMs: number },
): Promise<string[]> {
  const { certificates, authorization } = await dialerOptionsFor(credentials)
  const options = { agent: false, signal: AbortSignal.timeout(timeoutMs) }
  const headers = authorization ? { authorization: await authorization() } : {}
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    if (!certificates) return void httpGet(`http://${address}${path}`, options, resolve).on('error', reject)
    // Accept any node certificate of the cluster: by default this port is on loopback, which no certificate names.
    const checkServerIdentity = (_: string, certificate: PeerCertificate) => {
      const rejectionReason = certificates.rejectionReason(certificate, ['node'])
      return rejectionReason === null ? undefined : new Error(rejectionReason)
    }
    const tls = { ...certificates.current.options, checkServerIdentity, rejectUnauthorized: true }
    httpsGet(`https://${address}${path}`, { ...options, ...tls, headers }, resolve).on('error', reject)
  })
  const lines = (await text(response)).split('\n')
  const isProbe = response.statusCode === 503 && path !== '/metrics'
  if (response.statusCode !== 200 && !isProbe) throw new Error(`status ${response.statusCode}: ${lines[0]}`)
  return lines.filter((line) => /^(holdfast_|process_|nodejs_|\{"(ready|live)":)/.test(line))
}
