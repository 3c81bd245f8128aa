import { describe, expect, it } from 'vitest'
import type { Nemesis } from '../nemeses/types.js'
import type { Network } from '../network/types.js'
import { selectUsableNemeses } from '../runner/usable.js'

const network = { whyNoDelay: 'not here' } as Network

function nemesis(name: string, overrides: Partial<Nemesis> = {}): Nemesis {
  return { name, about: '', family: 'disks', whyUnsupported: async () => null, inject: async () => null, ...overrides }
}

describe('the requested nemeses', () => {
  it('are skipped with a reason if the machine, the network or the number of nodes does not allow them', async () => {
    const requested = [
      nemesis('possible'),
      nemesis('delay', { whyUnsupported: async ({ whyNoDelay }) => whyNoDelay }),
      nemesis('ring', { nodesMin: 5 }),
    ]
    const { usable, skipped } = await selectUsableNemeses(requested, { nodes: 3, network })
    expect(usable.map(({ name }) => name)).toEqual(['possible'])
    expect(skipped).toEqual([
      { nemesis: 'delay', reason: 'not here' },
      { nemesis: 'ring', reason: 'it needs 5 nodes' },
    ])
  })

  it('use only one kind of disk per run: that of the first possible one', async () => {
    const requested = [
      nemesis('impossible', { disk: 'lossy', whyUnsupported: async () => 'no' }),
      nemesis('power', { disk: 'power' }),
      nemesis('lossy', { disk: 'lossy' }),
      nemesis('full', { disk: 'power' }),
      nemesis('kill'),
    ]
    const { usable, skipped } = await selectUsableNemeses(requested, { nodes: 3, network })
    expect(usable.map(({ name }) => name)).toEqual(['power', 'full', 'kill'])
    expect(skipped.at(-1)).toEqual({ nemesis: 'lossy', reason: 'it needs a different kind of disk than power' })
  })
})
