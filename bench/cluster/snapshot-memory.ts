// Measures the memory that sender and receiver need when a large range is sent as a snapshot to a node that lost its
// disk.
//
// The sender is compared with its idle state. That would be unfair to the receiver, because a new process has not yet
// allocated what any node needs to accept data, such as LevelDB's two memtables. So the receiver is also compared with
// its own peak as an ordinary follower, measured before its disk is wiped.

import { differingDigests, waitUntilHealthy } from '../../jepsen-like-tests/cluster/health.js'
import { eventually, type NodeProcess, ProcessCluster, runCli } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, SkipError } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { findDataLeader } from '../lib/leader.js'
import { anonymousBytes, MemorySampler } from '../lib/process-stats.js'

const MiB = 1024 * 1024
const VALUE_BYTES = 8 * 1024
const CONCURRENCY = 128
/** The data written while measuring an ordinary follower. It is enough to fill both of LevelDB's memtables. */
const FOLLOWER_LOAD_MIB = 64

await runCommand(
  {
    name: 'bench -- snapshot-memory',
    about: 'Fills one range, wipes a follower, and measures the memory of sender and receiver during the snapshot.',
    settings: {
      'size-mib': { value: 1_024, min: 8, max: 65_536, about: 'size of the range' },
    },
    secondsMax: ({ 'size-mib': mib }) => 600 + 3 * mib,
  },
  async ({ 'size-mib': mib }, scope) => {
    if (process.platform !== 'linux')
      throw new SkipError('anonymous memory is read from /proc, which this system does not have')
    const cluster = await ProcessCluster.start({
      flags: ['--range-max-size', `${4 * (mib + FOLLOWER_LOAD_MIB)}MiB`],
      onCreated: (created) => scope.defer('processes', () => created.stop()),
    })
    const db = await cluster.connect({ timeout: 60_000 })
    scope.defer('client', () => db.close())
    await fill(db, { mib, from: 0 })
    await waitUntilHealthy(cluster, db, 120_000)
    const leader = await findDataLeader(cluster, db)
    const victim = cluster.nodes.find((node) => node !== leader)!
    const followerPeak = await measureFollowerMemory(cluster, db, { victim, from: rowCount(mib) })
    await victim.kill('SIGTERM')
    console.log((await runCli(['node', 'rejoin', '--data-dir', victim.directory])).trim())

    const senderIdle = anonymousBytes(leader.pid)
    const sender = new MemorySampler(() => [leader.pid], 50)
    scope.defer("the sender's sampler", () => sender.stop())
    await startAndWait(victim)
    const receiverAtStartup = anonymousBytes(victim.pid)
    const receiver = new MemorySampler(() => [victim.pid], 50)
    scope.defer("the receiver's sampler", () => receiver.stop())
    const startMs = performance.now()
    await waitUntilHealthy(cluster, db, 120_000)
    const seconds = (performance.now() - startMs) / 1_000
    const violations = await differingDigests(db)
    const sentMib = mib + FOLLOWER_LOAD_MIB
    console.log(`sent ${sentMib} MiB in ${seconds.toFixed(1)} s, ${(sentMib / seconds).toFixed(1)} MiB/s`)
    const receiverPeak = receiver.takePeak()
    console.log(`sender: ${formatMiB(senderIdle)} when idle, ${formatMiB(sender.takePeak())} during the snapshot`)
    console.log(
      `receiver: ${formatMiB(receiverAtStartup)} at startup, ${formatMiB(followerPeak)} as a follower, ${formatMiB(receiverPeak)} during the snapshot`,
    )
    return violations
  },
)

function formatMiB(bytes: number): string {
  return `${Math.round(bytes / MiB)} MiB`
}

function rowCount(mib: number): number {
  return (mib * MiB) / VALUE_BYTES
}

async function fill(db: Holdfast, { mib, from }: { mib: number; from: number }): Promise<void> {
  const end = from + rowCount(mib)
  let next = from
  const writer = async (): Promise<void> => {
    const value = new Uint8Array(VALUE_BYTES)
    const words = new DataView(value.buffer)
    while (next < end) {
      const row = next++
      // Fill the value with nearly incompressible bytes.
      for (let offset = 0; offset < VALUE_BYTES; offset += 4)
        words.setUint32(offset, Math.imul(row + offset, 0x9e3779b1))
      await db.put(`row ${String(row).padStart(9, '0')}`, value.slice(), { codec: 'bytes' })
    }
  }
  const startMs = performance.now()
  await Promise.all(Array.from({ length: CONCURRENCY }, writer))
  console.log(`filled ${mib} MiB in ${((performance.now() - startMs) / 1_000).toFixed(1)} s`)
}

/** Returns the peak memory, in bytes, of a restarted follower that receives data through the Raft log. */
async function measureFollowerMemory(
  cluster: ProcessCluster,
  db: Holdfast,
  { victim, from }: { victim: NodeProcess; from: number },
): Promise<number> {
  await victim.kill('SIGTERM')
  await startAndWait(victim)
  await waitUntilHealthy(cluster, db, 120_000)
  const watch = new MemorySampler(() => [victim.pid], 50)
  try {
    await fill(db, { mib: FOLLOWER_LOAD_MIB, from })
    await waitUntilHealthy(cluster, db, 120_000)
    return watch.takePeak()
  } finally {
    watch.stop()
  }
}

async function startAndWait(node: NodeProcess): Promise<void> {
  node.start()
  await eventually('the restarted node responds', 60_000, async () => ((await isLive(node)) ? true : null))
}

async function isLive(node: NodeProcess): Promise<boolean> {
  try {
    const response = await fetch(`http://${node.httpAddress}/livez`, { signal: AbortSignal.timeout(1_000) })
    await response.arrayBuffer()
    return response.ok
  } catch {
    return false
  }
}
