import { FsyncErrors, whyNoFsyncErrors } from '../faults/fsync-errors.js'
import { expectedErrors } from './expected-errors.js'
import { chooseNodes, formatNodes, type NemesisTarget, processesOf } from './targets.js'
import type { Nemesis } from './types.js'

const byNode = new Map<number, FsyncErrors>()

function fsyncNemesis(target: NemesisTarget): Nemesis {
  return {
    name: `eio-${target}`,
    about: `fsync of ${target === 'one' ? 'one node' : 'the node that leads most ranges'} fails with EIO: the node must exit`,
    family: 'processes',
    whyUnsupported: () => whyNoFsyncErrors(),
    prepare: async ({ directory, nodes, scope }) => {
      for (const node of nodes) {
        const errors = await FsyncErrors.create({ directory, name: `node-${node.number}` })
        // Another nemesis may have added a library too.
        const libraries = new Set([...(node.env.LD_PRELOAD ?? '').split(':'), errors.env.LD_PRELOAD].filter(Boolean))
        Object.assign(node.env, errors.env, { LD_PRELOAD: [...libraries].join(':') })
        byNode.set(node.number, errors)
      }
      scope.defer('fsync errors', () => byNode.clear())
    },
    inject: async (context) => {
      const numbers = await chooseNodes(context, target)
      if (numbers === null) return null
      const [node] = processesOf(context, numbers)
      const errors = byNode.get(numbers[0]!)
      if (node === undefined || errors === undefined || !node.isUp) return null
      await errors.enable()
      return {
        description: `fsync of ${formatNodes(numbers)} fails`,
        mayExit: { nodes: [node], pattern: expectedErrors.eio },
        heal: async () => {
          await errors.disable()
          if (!node.isUp) node.start()
        },
      }
    },
  }
}

/** Nemeses that make every fsync of a node fail with EIO. The node must exit rather than acknowledge writes. */
export const fsyncNemeses: readonly Nemesis[] = [fsyncNemesis('one'), fsyncNemesis('leader')]
