import type { Client } from '../../../../src/browser/index.js'
import type { SocketWorld } from '../socket/fixtures.js'

/** A page with a socket of its own. It records which of its watches have a value, and why others were refused. */
export class Page {
  readonly served = new Set<number>()
  readonly errors = new Set<string>()
  readonly client: Client
  #watches = 0

  constructor(world: SocketWorld, address: string, caller: string | null) {
    world.address = address
    this.client = world.connect({ token: () => caller }) as unknown as Client
  }

  watch(type: string, id: string, view: string | [string, ...unknown[]]): () => void {
    const number = this.#watches++
    const onError = ({ message }: Error) => this.errors.add(message)
    return this.client.entity(type, id).watch(view as string, () => this.served.add(number), { onError })
  }

  watchList(type: string, list: string): () => void {
    const number = this.#watches++
    const onError = ({ message }: Error) => this.errors.add(message)
    return this.client.lists(type).watch(list, () => this.served.add(number), { onError })
  }
}
