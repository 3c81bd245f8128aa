import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { PartName, PartResults } from './parts.js'

/** Relative to the root of the checkout, where npm runs its scripts. */
export const RESULTS_FOLDER = 'bench/results'

/** Where and when a part was measured. It is published, so it has no host names or paths. */
export interface Environment {
  /** The version of Holdfast. */
  readonly version: string
  readonly commit: string
  readonly hasUncommittedChanges: boolean
  /** As in 2026-12-31. */
  readonly date: string
  readonly node: string
  readonly cores: number
  readonly cpu: string
  readonly memoryGiB: number
  /** The versions of the available systems that Holdfast can be compared with, by name. */
  readonly versions: Readonly<Record<string, string>>
}

export interface Recording<Results = unknown> {
  readonly command: string
  readonly environment: Environment
  readonly results: Results
}

export type Recordings = { readonly [Part in PartName]?: Recording<PartResults[Part]> }

export async function saveRecording(folder: string, part: PartName, recording: Recording): Promise<void> {
  await mkdir(folder, { recursive: true })
  await writeFile(join(folder, `${part}.json`), `${JSON.stringify(recording, null, 2)}\n`)
}

/** Leaves out the parts that have not been measured. */
export async function readRecordings(folder: string, parts: readonly PartName[]): Promise<Recordings> {
  const recordings: Record<string, unknown> = {}
  for (const part of parts) {
    const path = join(folder, `${part}.json`)
    if (existsSync(path)) recordings[part] = JSON.parse(await readFile(path, 'utf8'))
  }
  return recordings
}
