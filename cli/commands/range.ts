import { Argument, type Command } from 'commander'
import { pluralize } from '../../src/common/base/placement.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, integer, rawOption } from '../input/arguments.js'
import { parseKey } from '../input/keys.js'
import { rangesTable } from '../output/status-tables.js'
import { writeResult } from '../output/terminal.js'

export function rangeCommand(context: Context): Command {
  return commandGroup('range', {}, [
    listCommand(context),
    splitCommand(context),
    transferLeaderCommand(context),
    explainCommand(context),
    discardLostCommand(context),
  ])
}

const rangeArgument = () =>
  new Argument('<range>', 'the range id, from `holdfast range list`').argParser(integer({ min: 1 }))

function listCommand(context: Context): Command {
  return clusterCommand('list', {
    summary: 'list all ranges with their span, leader and replicas',
    examples: ['holdfast range list'],
  }).action(async (options: ClusterOptions) => {
    const status = await withCluster(context, options, (db) => db.cluster.status())
    await writeResult(context.terminal, options, status.ranges, rangesTable(status))
  })
}

function splitCommand(context: Context): Command {
  return clusterCommand('split', {
    summary: 'split a range at a key, without downtime',
    examples: ['holdfast range split m', `holdfast range split '["user",5000]'`],
  })
    .argument('<key>', 'the first key of the new range')
    .addOption(rawOption())
    .action(async (text: string, options: ClusterOptions & { raw?: true }) => {
      const key = parseKey(text, options)
      const { range } = await withCluster(context, options, (db) => db.cluster.split(key))
      await writeResult(context.terminal, options, { range }, `range ${range} now begins at ${text}`)
    })
}

function transferLeaderCommand(context: Context): Command {
  return clusterCommand('transfer-leader', {
    summary: 'transfer the leadership of a range to another node',
    details: `
Succeeds immediately if the node already leads the range. If the node is lagging or unreachable,
the transfer is rejected and the current leader stays.`,
    examples: ['holdfast range transfer-leader 2 3'],
  })
    .addArgument(rangeArgument())
    .argument('<node>', 'the id of a node that has a replica of the range', integer({ min: 1 }))
    .action(async (range: number, to: number, options: ClusterOptions) => {
      await withCluster(context, options, (db) => db.cluster.transferLeader({ range, to }))
      await writeResult(context.terminal, options, { range, leader: to }, `range ${range} is led by node ${to}`)
    })
}

function explainCommand(context: Context): Command {
  return clusterCommand('explain', {
    summary: "explain why a range's replicas are where they are, and whether they will move",
    details: `
A voter is a replica that counts towards the majority. A node's weight is the size of its replicas
plus 1 MiB for each. docs/reference/cluster.md describes the rules.`,
    examples: ['holdfast range explain 2'],
  })
    .addArgument(rangeArgument())
    .action(async (range: number, options: ClusterOptions) => {
      const lines = await withCluster(context, options, (db) => db.cluster.explain(range))
      await writeResult(context.terminal, options, lines, lines.join('\n  '))
    })
}

function discardLostCommand(context: Context): Command {
  return clusterCommand('discard-lost', {
    summary: 'drop the open transactions that a range has lost to corruption',
    details: `
Only a range with a single replica can need this, and its DATA_LOSS errors then say so. The dropped
transactions may end up partly applied, so rebuild the indexes of tables afterwards.`,
    examples: ['holdfast range discard-lost 2'],
  })
    .addArgument(rangeArgument())
    .action(async (range: number, options: ClusterOptions) => {
      const result = await withCluster(context, options, (db) => db.cluster.discardLost(range))
      await writeResult(context.terminal, options, result, `discarded ${pluralize(result.transactions, 'transaction')}`)
    })
}
