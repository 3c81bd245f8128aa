import { type Command, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { DECOMMISSION, DRAIN, withEvacuation } from '../admin/evacuation.js'
import { expectOneRelease } from '../admin/releases.js'
import { clusterCommand, commandGroup, localCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { address, type ClusterOptions, integer } from '../input/arguments.js'
import { formatSize } from '../input/size.js'
import { tryPlacement } from '../output/placement-reports.js'
import { nodesTable } from '../output/status-tables.js'
import { writeJson, writeResult } from '../output/terminal.js'

export function nodeCommand(context: Context): Command {
  return commandGroup('node', {}, [
    listCommand(context),
    drainCommand(context),
    decommissionCommand(context),
    compactCommand(context),
    finalizeUpgradeCommand(context),
    rejoinCommand(context),
    forkCommand(context),
  ])
}

function listCommand(context: Context): Command {
  return clusterCommand('list', { summary: 'list the nodes', examples: ['holdfast node list'] }).action(
    (options: ClusterOptions) =>
      withCluster(context, options, async (db) => {
        const status = await db.cluster.status()
        if (options.json) await writeJson(context.terminal, status.nodes)
        else await context.terminal.write(nodesTable(status, await tryPlacement(db, status)))
      }),
  )
}

function drainCommand(context: Context): Command {
  const command = clusterCommand('drain', {
    summary: 'transfer all leaderships away from a node, which keeps its replicas',
    details: `
Exit code 0 means that the node can be stopped. The command refuses unless each of the node's ranges
keeps a majority of other voters that are up, not drained and not catching up.

The node stays drained until --cancel, even across restarts. A simple restart in a healthy cluster
needs no drain, because a node transfers its leaderships when it shuts down.`,
    examples: ['holdfast node drain 2', 'holdfast node drain 2 --cancel'],
  }).option('--force', 'drain even if stopping the node loses a majority, as it does in a cluster of two')
  return withEvacuation(context, DRAIN, command)
}

function decommissionCommand(context: Context): Command {
  const command = clusterCommand('decommission', {
    summary: 'move all replicas off a node, so that it can be removed permanently',
    details: `
The node may be down. The command fails if a replica has no other node to move to: add a node first.
For the rate at which replicas move, see "holdfast placement --help".`,
    examples: ['holdfast node decommission 1', 'holdfast node decommission 1 --cancel'],
  })
  return withEvacuation(context, DECOMMISSION, command)
}

function compactCommand(context: Context): Command {
  return clusterCommand('compact', {
    summary: "rewrite a node's data files to free the space of deleted data",
    details: `
Nodes compact by themselves wherever a quarter of the data is garbage; this command frees the rest.
Deleted and overwritten values become garbage after ten minutes, and are kept until then. The node
keeps serving, and continues to compact after Ctrl-C.`,
    examples: ['holdfast node compact 2'],
  })
    .argument('<node>', 'the node id, from `holdfast node list`', integer({ min: 1, max: 2 ** 32 - 1 }))
    .action(async (node: number, options: ClusterOptions) => {
      const { bytes } = await withCluster(context, options, (db) => db.cluster.compact(node))
      await writeResult(context.terminal, options, { node, bytes }, `node ${node} is compacted to ${formatSize(bytes)}`)
    })
}

function finalizeUpgradeCommand(context: Context): Command {
  return clusterCommand('finalize-upgrade', {
    summary: 'complete a rolling upgrade, after which nodes cannot be downgraded',
    details: `
Upgraded nodes keep using the previous release's replicated data format until you run this command.
It fails while a node runs an older release, and does nothing if the format has not changed.`,
    examples: ['holdfast node finalize-upgrade'],
  }).action((options: ClusterOptions) =>
    withCluster(context, options, async (db) => {
      expectOneRelease(await db.cluster.status())
      await db.cluster.finalizeUpgrade()
      await writeResult(context.terminal, options, { finalized: true }, 'the upgrade is finalized')
    }),
  )
}

interface RejoinFlags {
  readonly dataDir: string
  readonly node?: number
  readonly join?: string
  readonly certs?: string
  readonly json?: true
}

function rejoinCommand({ terminal }: Context): Command {
  return localCommand('rejoin', {
    summary: 'let a stopped node rejoin after its data was lost, corrupted or rolled back',
    details: `
A node whose disk was lost, corrupted, swapped or restored from an older copy may have forgotten
votes and acknowledged writes, so the other nodes reject it. Stop the node, run this command, and
start the node as before. It then receives new replicas from the other nodes.

The old data is moved to a subdirectory of the data directory, which you can delete once the
cluster is healthy.

The command refuses to discard data unless the running nodes have a majority of every range. If a
majority is permanently lost, see "holdfast recovery --help".`,
    examples: [
      'holdfast node rejoin --data-dir /var/lib/holdfast',
      'holdfast node rejoin --data-dir /var/lib/holdfast --node 2 --join 10.0.0.1:7500',
    ],
  })
    .requiredOption('--data-dir <folder>', "the node's data directory")
    .option('--node <id>', 'the node id, if the data directory no longer records it', integer({ min: 1 }))
    .option('--join <host:port>', 'with --node: the peer address of a running node', address)
    .addOption(new Option('--certs <folder>', "the node's certificate folder").env('HOLDFAST_CERTS'))
    .action(async (flags: RejoinFlags) => {
      const { rejoinNode } = await import('../../src/server/offline/rejoin.js')
      const { node, cluster, backupDirectory } = await rejoinNode({
        dataDir: flags.dataDir,
        certs: flags.certs,
        ...identitySource(flags),
      })
      const oldData =
        backupDirectory === null
          ? 'it had no data'
          : `its old data was moved to ${backupDirectory} in the data directory`
      const text = `node ${node} of cluster ${cluster} can be started again; ${oldData}`
      await writeResult(terminal, flags, { node, cluster, backupDirectory }, text)
    })
}

/** The option that tells `rejoinNode` to fetch the node's identity from the cluster instead of the data directory. */
function identitySource({ node, join }: RejoinFlags) {
  if (node !== undefined && join !== undefined) return { from: { node, join } }
  if (node === undefined && join === undefined) return {}
  throw new HoldfastError('INVALID_ARGUMENT', '--node and --join must be given together')
}

function forkCommand({ terminal }: Context): Command {
  return localCommand('fork', {
    summary: 'turn a copied data directory into a node of a new cluster',
    details: `
Use this to run a copy of a cluster beside the original, for example as a staging cluster with real
data. Run it once on the copy of each node's directory, in any order, with the same --name. Use a
different name for each further copy of the cluster. Then start the nodes with all of their new
peer addresses in --join. They do not need "holdfast init". The apps of the copy are paused until
you run "holdfast app resume"; see docs/guides/staging.md.`,
    examples: [
      'holdfast node fork --data-dir /copy/node-1 --name staging',
      'holdfast node fork --data-dir /copy/node-2 --name staging',
    ],
  })
    .requiredOption('--data-dir <folder>', "a copy of one node's data directory, which no node is using")
    .requiredOption('--name <name>', 'the name of the new cluster, the same for all of its nodes')
    .action(async (flags: { dataDir: string; name: string; json?: true }) => {
      const { forkNode } = await import('../../src/server/offline/fork.js')
      const fork = await forkNode({ dataDir: flags.dataDir, name: flags.name })
      await writeResult(
        terminal,
        flags,
        fork,
        `node ${fork.node} of cluster ${fork.cluster}, a copy of cluster ${fork.from}`,
      )
    })
}
