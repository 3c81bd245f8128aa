// Drops all large packets to and from the leader of an idle range, and then writes to that range. It prints "written".
import { execFileSync } from 'node:child_process'
import { waitUntil } from '../cluster/processes.js'
import { createNetwork, reexecInNamespace } from '../network/index.js'
import { startTestCluster } from '../runner/cluster.js'
import { Scope } from '../runner/command.js'

const TIMEOUT_MS = 60_000
const DROP_LARGE_PACKETS = `table inet test {
  chain input { type filter hook input priority 0; ip length gt 1400 drop; }
  chain output { type filter hook postrouting priority 0; ip length gt 1400 drop; }
}`

const exitCode = await reexecInNamespace()
if (exitCode !== null) process.exit(exitCode)

const scope = new Scope()
try {
  const options = { scope, nodes: 3, random: Math.random }
  const network = await createNetwork(options, [])
  const cluster = await startTestCluster({ ...options, network, out: process.argv[2]!, nemeses: [], splitAt: ['x'] })
  await using db = await cluster.connect({ timeout: TIMEOUT_MS })

  // The node leads only the last range. The traffic of any other could stall its connections, and so start an election.
  const { nodes, ranges } = await db.cluster.status()
  const [affected, healthy] = cluster.endpoints.map((endpoint) => nodes.find(({ address }) => address === endpoint)!)
  for (const range of ranges) {
    const leader = range === ranges.at(-1) ? affected! : healthy!
    const transfer = () => db.cluster.transferLeader({ range: range.id, to: leader.id }).then(() => true as const)
    await waitUntil(`a leader of range ${range.id}`, TIMEOUT_MS, transfer)
  }
  await db.put('x', 'small')

  const [command, ...args] = network.addresses(1).wrapper!
  execFileSync(command!, [...args, 'nft', DROP_LARGE_PACKETS])
  await db.put('x', new Uint8Array(2_000))
  console.log('written')
} finally {
  await scope.close()
}
process.exit()
