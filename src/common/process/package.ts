import { createRequire } from 'node:module'
import { dirname } from 'node:path'

const require = createRequire(import.meta.url)

/** The folder of the SDK's package. It is found by name, because this module may have been bundled. */
export function packageRoot(): string {
  return dirname(require.resolve('holdfast/package.json'))
}

export function packageVersion(): string {
  return (require('holdfast/package.json') as { version: string }).version
}
