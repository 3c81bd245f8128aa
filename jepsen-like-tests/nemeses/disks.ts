import type { NodeProcess } from '../cluster/processes.js'
import { fillDisk } from '../faults/disk-full.js'
import { hangDisk, whyNoFsfreeze } from '../faults/disk-hang.js'
import { slowDisk, whyNoSlowDisks } from '../faults/disk-slow.js'
import { pick } from '../runner/random.js'
import { ActiveFaults } from './active-faults.js'
import { expectedErrors } from './expected-errors.js'
import { nodeDisks } from './node-disks.js'
import { chooseNodes, formatNodes, type NemesisTarget, processesOf } from './targets.js'
import type { Nemesis } from './types.js'

const activeFaults = new ActiveFaults()

interface DiskFault {
  readonly name: string
  readonly about: string
  /** The targets from which one is chosen. */
  readonly targets: readonly NemesisTarget[]
  /** The error with which affected nodes may exit. By default they must keep running. */
  readonly exitPattern?: RegExp
  whyUnsupported(): Promise<string | null>
  /** Injects the fault. Resolves to a description and a function that heals it, or to null if the node is down. */
  inject(node: NodeProcess, random: () => number): Promise<{ detail: string; undo: () => Promise<void> } | null>
}

function diskNemesis({ name, about, targets, exitPattern, whyUnsupported, inject }: DiskFault): Nemesis {
  return {
    name,
    about,
    family: 'disks',
    disk: 'power',
    whyUnsupported: async () => (await nodeDisks.whyUnsupported()) ?? (await whyUnsupported()),
    prepare: async (plan) => {
      await nodeDisks.prepare(plan)
      activeFaults.prepare(plan, name)
    },
    inject: async (context) => {
      const numbers = await chooseNodes(context, pick(context.random, targets))
      if (numbers === null) return null
      const affected: { number: number; node: NodeProcess; detail: string; heal: () => Promise<void> }[] = []
      for (const [index, node] of processesOf(context, numbers).entries()) {
        const fault = await inject(node, context.random)
        if (fault !== null)
          affected.push({ number: numbers[index]!, node, detail: fault.detail, heal: activeFaults.add(fault.undo) })
      }
      if (affected.length === 0) return null
      return {
        description: `disk of ${formatNodes(affected.map(({ number }) => number))} ${affected[0]!.detail}`,
        ...(exitPattern === undefined
          ? {}
          : { mayExit: { nodes: affected.map(({ node }) => node), pattern: exitPattern } }),
        heal: async () => {
          for (const { heal } of affected) await heal()
        },
      }
    },
  }
}

const full = diskNemesis({
  name: 'disk-full',
  about: 'the disk of one node, of the busiest leader, or of all nodes is full',
  targets: ['one', 'leader', 'all'],
  // A node that is restarted while its disk is full cannot record its new incarnation.
  exitPattern: expectedErrors.full,
  whyUnsupported: async () => null,
  inject: async (node) => ({ detail: 'full', undo: await fillDisk(nodeDisks.of(node).mountPoint) }),
})

/** The hang outlasts an election timeout, but is shorter than the time that tests wait for a node. */
const hung = diskNemesis({
  name: 'disk-hung',
  about: 'writes and syncs of one node, or of the busiest leader, do not return',
  targets: ['one', 'leader'],
  whyUnsupported: whyNoFsfreeze,
  inject: async (node) => ({ detail: 'hung', undo: await hangDisk(nodeDisks.of(node).mountPoint) }),
})

const slow = diskNemesis({
  name: 'disk-slow',
  about: 'the disk of one node, or of the busiest leader, is throttled to a few writes per second',
  targets: ['one', 'leader'],
  whyUnsupported: whyNoSlowDisks,
  inject: async (node, random) => {
    if (!node.isUp) return null
    const writesPerSecond = pick(random, [5, 20, 100])
    const undo = await slowDisk({ pid: node.pid, path: nodeDisks.of(node).mountPoint, writesPerSecond })
    return { detail: `throttled to ${writesPerSecond} writes per second`, undo }
  },
})

/** Disk faults that lose no data. */
export const diskNemeses: readonly Nemesis[] = [full, hung, slow]
