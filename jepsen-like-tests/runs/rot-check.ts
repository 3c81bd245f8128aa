import type { Holdfast } from '../../src/client/index.js'
import { GatewayClient } from '../clients/gateway.js'
import type { Ledger } from '../clients/ledger.js'
import { LocalReplicaReader } from '../clients/local-replicas.js'
import { differingDigests } from '../cluster/health.js'
import type { NodeProcess, ProcessCluster } from '../cluster/processes.js'
import { messageOf } from '../runner/command.js'
import { whileLeading } from './rot-recovery.js'

const PREFIX = 'w/'

export interface CheckDeps {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly ledger: Ledger
}

/** Verifies the data on the leaders and on the local replicas of `nodes`. No write may be in flight. */
export async function verifyData({ cluster, db, ledger }: CheckDeps, nodes: readonly NodeProcess[]): Promise<string[]> {
  const differences = await labelDifferences('through the SDK', ledger.check(db.scan(), PREFIX))
  for (const node of nodes) {
    const number = cluster.nodes.indexOf(node) + 1
    differences.push(
      ...(await labelDifferences(`replicas of node ${number}`, verifyLocalReplicas({ db, ledger }, node))),
    )
  }
  return [...differences, ...(await differingDigests(db))]
}

export interface ThoroughCheck {
  readonly differences: readonly string[]
  /** Why the check with the corrupted node as leader was skipped, or null if it ran. */
  readonly whyNotLeader: string | null
}

/** Verifies the data on every replica, through every node as a gateway, and while `leader` leads all ranges. */
export async function verifyThoroughly(deps: CheckDeps, leader: NodeProcess): Promise<ThoroughCheck> {
  const { cluster, db, ledger } = deps
  const differences = await verifyData(deps, cluster.nodes)
  for (const { listenAddress } of cluster.nodes) {
    const gateway = new GatewayClient(listenAddress)
    differences.push(...(await labelDifferences(`through ${listenAddress}`, ledger.check(gateway.scan(), PREFIX))))
    gateway.close()
  }
  const whyNotLeader = await whileLeading(cluster, db, leader, async () => {
    differences.push(...(await labelDifferences('with the corrupted node as leader', ledger.check(db.scan(), PREFIX))))
  })
  return { differences, whyNotLeader }
}

/** Verifies a node's local replicas at the current version. Rejects if the node cannot serve them. */
export async function verifyLocalReplicas(
  { db, ledger }: Omit<CheckDeps, 'cluster'>,
  node: NodeProcess,
): Promise<string[]> {
  const { version } = await db.put('checked', true)
  const local = new LocalReplicaReader(node.listenAddress)
  try {
    return await ledger.check(local.scan(version), PREFIX)
  } finally {
    local.close()
  }
}

async function labelDifferences(label: string, check: Promise<string[]>): Promise<string[]> {
  const differences = await check.catch((error: unknown) => [messageOf(error)])
  return differences.map((difference) => `${label}: ${difference}`)
}
