import { HoldfastError } from '../../../../common/base/errors.js'
import { type Handler, migrationMap } from '../../entity/definition.js'
import { expectSynchronous } from '../../entity/values/values.js'

/** How one version of a workflow function takes over what earlier versions pass to `continueAsNew` (decision 0187). */
export class InputMigrations {
  /** The lowest version from which the migrations lead to this one. */
  readonly oldestVersion: number
  readonly #version: number
  readonly #migrations: ReadonlyMap<string, Handler>

  constructor(version: number, migrations: object) {
    this.#version = version
    this.#migrations = migrationMap(migrations, version)
    this.oldestVersion = version
    while (this.#migrations.has(String(this.oldestVersion - 1))) this.oldestVersion--
  }

  accepts(inputVersion: number): boolean {
    return inputVersion >= this.oldestVersion && inputVersion <= this.#version
  }

  converts(inputVersion = this.#version): boolean {
    return inputVersion < this.#version
  }

  /** @throws Whatever a migration throws, or HoldfastError if one is missing or returns nothing. */
  apply(input: unknown, inputVersion: number): unknown {
    let current = input
    for (let from = inputVersion; from < this.#version; from++) {
      const name = `migrations[${from}]`
      const migrate = this.#migrations.get(String(from))
      if (migrate === undefined) throw unusable(`${name} is missing; keep it until this run has continued as new again`)
      const migrated = expectSynchronous(name, migrate(current))
      if (migrated === undefined && current !== undefined)
        throw unusable(`${name} has returned nothing; return the new input, or null if there is none`)
      current = migrated
    }
    return current
  }
}

function unusable(message: string): HoldfastError {
  return new HoldfastError('FAILED_PRECONDITION', message)
}
