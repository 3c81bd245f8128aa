import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseDocument } from 'yaml'

/** Copies the Helm chart, and makes `image` its default image. The comments of its values are kept. */
export function copyChart(source, destination, { image }) {
  cpSync(source, destination, { recursive: true, dereference: true })
  const file = join(destination, 'values.yaml')
  const values = parseDocument(readFileSync(file, 'utf8'))
  if (!values.hasIn(['image', 'repository'])) throw new Error(`${source} has no value image.repository`)
  values.setIn(['image', 'repository'], image)
  writeFileSync(file, values.toString({ lineWidth: 0 }))
}
