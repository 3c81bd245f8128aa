import { invalidArgument } from '../../common/base/arguments.js'
import { parseJson } from '../../client/data/json-text.js'
import { valueFromJson } from '../../client/data/value-json.js'
import type { Holdfast } from '../../client/types.js'
import { expectId, type EntityCategory } from '../entity/definition.js'
import { type EntityKey, shardNumber, type EntityTypeRow } from '../entity/rows.js'
import { readApps, readEntityTypes, type StoredEntityType } from '../host/inspect/lists.js'
import type { App } from '../host/types.js'

export const PAGE_ROWS = 50

export interface ConsolePorts {
  readonly db: Holdfast
  /** Opens an app as a caller. */
  open(app: string, db: Holdfast): Promise<App>
}

/** One request: its parameters, from the URL and the form. Wrong ones throw INVALID_ARGUMENT. */
export class Visit {
  readonly db: Holdfast
  readonly #ports: ConsolePorts
  readonly #params: URLSearchParams

  constructor(ports: ConsolePorts, params: URLSearchParams) {
    this.db = ports.db
    this.#ports = ports
    this.#params = params
  }

  /** An empty field counts as none. */
  optional(name: string): string | undefined {
    return this.#params.get(name) || undefined
  }

  text(name: string): string {
    return this.#parsed(name, 'some text', (text) => text) ?? this.#refuse(name, 'some text')
  }

  number(name: string): number | undefined {
    return this.#parsed(name, 'a whole number', (text) => (/^\d{1,15}$/.test(text) ? Number(text) : undefined))
  }

  /** Milliseconds since the Unix epoch. */
  time(name: string): number | undefined {
    return this.#parsed(name, 'a time in UTC, as in 2027-01-31T12:00', (text) => Date.parse(`${text}Z`) || undefined)
  }

  json(name: string, convert = valueFromJson): unknown {
    const text = this.optional(name)
    try {
      return text === undefined ? undefined : convert(parseJson(text))
    } catch (error) {
      if (error instanceof SyntaxError) this.#refuse(name, 'JSON, such as {"ok": true}, 42, "text" or null')
      throw error
    }
  }

  async kinds(type: EntityCategory): Promise<(StoredEntityType & EntityTypeRow)[]> {
    return (await readEntityTypes(this.db, await readApps(this.db))).filter((kind) => kind.category === type)
  }

  /** The one that `app` and `kind` name. */
  async kind(type: EntityCategory): Promise<StoredEntityType & EntityTypeRow> {
    const all = await readEntityTypes(this.db, [this.text('app')])
    const found = all.find((each) => each.category === type && each.type === this.text('kind'))
    return found ?? this.#refuse('kind', `one that a host of ${this.text('app')} has run as ${type}`)
  }

  /** The one that `app`, `kind` and `id` name. */
  async entity(type: EntityCategory): Promise<EntityKey> {
    const { app, type: kind, shards } = await this.kind(type)
    const id = this.text('id')
    expectId('id', id)
    return { shard: [app, kind, shardNumber(id, shards)], id }
  }

  async withApp<T>(action: (app: App) => Promise<T>): Promise<T> {
    const app = await this.#ports.open(this.text('app'), this.db)
    try {
      return await action(app)
    } finally {
      await app.close()
    }
  }

  #parsed<T>(name: string, expected: string, parse: (text: string) => T | undefined): T | undefined {
    const text = this.optional(name)
    return text === undefined ? undefined : (parse(text) ?? this.#refuse(name, expected))
  }

  #refuse(name: string, expected: string): never {
    throw invalidArgument(name, this.optional(name), expected)
  }
}

/** `last`: the last of the rows, if there are more. */
export async function firstPage<T>(all: AsyncIterable<T>): Promise<{ rows: T[]; last: T | undefined }> {
  const rows: T[] = []
  for await (const row of all) {
    if (rows.length === PAGE_ROWS) return { rows, last: rows.at(-1) }
    rows.push(row)
  }
  return { rows, last: undefined }
}
