import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { CHECKOUT } from '../machines/rack.js'
import { PUBLIC_CA, type Site } from '../machines/site.js'
import type { Commands } from './world-main.js'

const PROGRAM = `${CHECKOUT}/dist/test/deploy/launch-day/world-main.js`
export const PROVIDER_URL = 'http://10.0.0.5:8080'

/** Controls the visitors and the provider, which run on the operator's machine until the site closes. */
export class World {
  readonly #child: ChildProcessWithoutNullStreams
  readonly #answers: AsyncIterator<string>

  constructor({ operator, rack }: Site) {
    const variables = [`NODE_EXTRA_CA_CERTS=${PUBLIC_CA}`, `PROVIDER_URL=${PROVIDER_URL}`]
    this.#child = spawn('env', [...operator.login, ...variables, '/usr/local/bin/node', PROGRAM])
    this.#child.stderr.pipe(createWriteStream(join(rack.logs, 'visits.log')))
    this.#answers = createInterface(this.#child.stdout)[Symbol.asyncIterator]()
  }

  async call<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    this.#child.stdin.write(`${JSON.stringify({ name, args })}\n`)
    const answer = await this.#answers.next()
    if (answer.done) throw new Error('the visitors have crashed; see visits.log')
    const { result, error } = JSON.parse(answer.value)
    if (error !== undefined) throw new Error(`${name} has failed: ${error}`)
    return result
  }
}
