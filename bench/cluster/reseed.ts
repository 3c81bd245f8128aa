// npm run bench -- reseed [--mib N]
// A node that has lost its disk receives a large range: how much memory that takes on the sending and on the receiving
// node.
//
// The memory for the snapshot is compared with that of the same node in ordinary service. A process that has just
// started has neither LevelDB's two write buffers (16 MiB each) nor the buffers that V8 keeps between two garbage
// collections (up to 32 MiB with its default semi-space), but every node that receives data needs both. So before its
// disk is replaced, the receiver is restarted and receives SERVICE_MIB through the log, like any follower. Its peak
// then is compared with the peak during the snapshot. For the sender, the comparison is its memory when idle after the
// fill. The receiver's growth since its start is printed too.
import { runCommand, SkipError } from '../../jepsen-like-tests/runner/command.js'
import { eventually, type NodeProcess, ProcessCluster, runCli } from '../../jepsen-like-tests/cluster/processes.js'
import { differingDigests, waitUntilHealthy } from '../../jepsen-like-tests/cluster/health.js'
import type { Holdfast } from '../../src/client/index.js'
import { anonymousBytes, MemoryWatch } from '../lib/memory.js'

const MiB = 1024 * 1024
const VALUE_BYTES = 8 * 1024
const IN_FLIGHT = 128
const DATA_RANGE = 2
/** More than LevelDB's two write buffers, so that both are in use. */
const SERVICE_MIB = 64

await runCommand(
  {
    name: 'bench -- reseed',
    about:
      'Fills one range, deletes the disk of a follower, and measures the memory of both nodes during the snapshot.',
    settings: {
      mib: { value: 1_024, min: 8, max: 65_536, about: 'size of the range in MiB' },
      'memory-mib': {
        value: 50,
        min: 1,
        max: 65_536,
        about: 'limit for the additional memory of each node during the snapshot',
      },
    },
    secondsMax: ({ mib }) => 600 + 3 * mib,
  },
  async ({ mib, 'memory-mib': memoryMib }, scope) => {
    if (process.platform !== 'linux')
      throw new SkipError('anonymous memory is read from /proc, which this system does not have')
    const cluster = await ProcessCluster.start({
      flags: ['--range-max-size', `${4 * (mib + SERVICE_MIB)}MiB`],
      onCreated: (made) => scope.defer('processes', () => made.stop()),
    })
    const db = await cluster.connect({ timeout: 60_000 })
    scope.defer('client', () => db.close())
    await fill(db, { mib, from: 0 })
    await waitUntilHealthy(cluster, db, 120_000)
    const leader = await leaderOf(cluster, db)
    const victim = cluster.nodes.find((node) => node !== leader)!
    const serving = await inService(cluster, db, { victim, from: rowsOf(mib) })
    await victim.kill('SIGTERM')
    console.log((await runCli(['node', 'rejoin', '--data-dir', victim.directory])).trim())

    const before = anonymousBytes(leader.pid)
    const sender = new MemoryWatch(() => [leader.pid], 50)
    scope.defer('sender watch', () => sender.stop())
    await startAgain(victim)
    const empty = anonymousBytes(victim.pid)
    const receiver = new MemoryWatch(() => [victim.pid], 50)
    scope.defer('receiver watch', () => receiver.stop())
    const began = performance.now()
    await waitUntilHealthy(cluster, db, 120_000)
    const seconds = (performance.now() - began) / 1_000
    const violations = await differingDigests(db)
    const sent = mib + SERVICE_MIB
    console.log(`${sent} MiB sent again in ${seconds.toFixed(1)} s, ${(sent / seconds).toFixed(1)} MiB/s`)
    const taken = receiver.take()
    for (const [who, base, peak] of [
      ['sender, above idle', before, sender.take()],
      ['receiver, above normal operation', serving, taken],
    ] as const) {
      const added = Math.round((peak - base) / MiB)
      console.log(`${who}: ${inMiB(base)}, at most ${inMiB(peak)}: ${added} MiB more (bar ${memoryMib})`)
      if (added > memoryMib) violations.push(`the ${who}, needed ${added} MiB more, the bar is ${memoryMib}`)
    }
    console.log(`receiver, over nothing opened: ${inMiB(empty)}, at most ${inMiB(taken)}: ${inMiB(taken - empty)} more`)
    return violations
  },
)

function inMiB(bytes: number): string {
  return `${Math.round(bytes / MiB)} MiB`
}

function rowsOf(mib: number): number {
  return (mib * MiB) / VALUE_BYTES
}

async function fill(db: Holdfast, { mib, from }: { mib: number; from: number }): Promise<void> {
  const end = from + rowsOf(mib)
  let next = from
  const writer = async (): Promise<void> => {
    const value = new Uint8Array(VALUE_BYTES)
    const words = new DataView(value.buffer)
    while (next < end) {
      const row = next++
      // Bytes that can hardly be compressed.
      for (let at = 0; at < VALUE_BYTES; at += 4) words.setUint32(at, Math.imul(row + at, 0x9e3779b1))
      await db.put(`row ${String(row).padStart(9, '0')}`, value.slice(), { codec: 'bytes' })
    }
  }
  const began = performance.now()
  await Promise.all(Array.from({ length: IN_FLIGHT }, writer))
  console.log(`filled ${mib} MiB in ${((performance.now() - began) / 1_000).toFixed(1)} s`)
}

/** Peak memory, in bytes, of a restarted follower that receives SERVICE_MIB through the log. */
async function inService(
  cluster: ProcessCluster,
  db: Holdfast,
  { victim, from }: { victim: NodeProcess; from: number },
): Promise<number> {
  await victim.kill('SIGTERM')
  await startAgain(victim)
  await waitUntilHealthy(cluster, db, 120_000)
  const watch = new MemoryWatch(() => [victim.pid], 50)
  try {
    await fill(db, { mib: SERVICE_MIB, from })
    await waitUntilHealthy(cluster, db, 120_000)
    return watch.take()
  } finally {
    watch.stop()
  }
}

async function startAgain(node: NodeProcess): Promise<void> {
  node.start()
  await eventually('the node that was started again answers', 60_000, async () => ((await answers(node)) ? true : null))
}

async function leaderOf(cluster: ProcessCluster, db: Holdfast): Promise<NodeProcess> {
  const { nodes, ranges } = await db.cluster.status()
  const leader = ranges.find(({ id }) => id === DATA_RANGE)?.leader
  const address = nodes.find(({ id }) => id === leader)?.address
  const found = cluster.nodes.find((node) => node.clientAddress === address)
  if (found === undefined) throw new Error(`range ${DATA_RANGE} has no leader`)
  return found
}

async function answers(node: NodeProcess): Promise<boolean> {
  try {
    const answer = await fetch(`http://${node.httpAddress}/livez`, { signal: AbortSignal.timeout(1_000) })
    await answer.arrayBuffer()
    return answer.ok
  } catch {
    return false
  }
}
