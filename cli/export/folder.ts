import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { clusterIdOf } from '../../src/client/cluster-id.js'
import type { Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Version } from '../../src/common/base/ids.js'
import { versionMs } from '../../src/common/base/version.js'
import { makeDurableDirectory } from '../../src/store/storage/directories.js'
import { LineWriter } from '../output/line-writer.js'
import { OutputFile, writeFolderAtomically } from '../output/output-file.js'
import type { Terminal } from '../output/terminal.js'
import { toPlainJson } from './plain-json.js'
import { findSources, openExport } from './sources.js'
import type { ExportSelection, ExportSource, Section } from './types.js'
import { countVersion, type VersionCounts, versionsWarning } from './versions.js'

const PROGRESS_INTERVAL_MS = 5_000

interface SectionFile {
  readonly section: Section
  /** The path within the export. */
  readonly path: string
  readonly file: OutputFile
  readonly writer: LineWriter
  readonly versions: VersionCounts
}

/** Writes the export of an app to a new folder, and returns the number of its lines. */
export function exportToFolder(
  db: Holdfast,
  selection: ExportSelection,
  path: string,
  terminal: Terminal,
): Promise<number> {
  return writeFolderAtomically(path, async (folder) => {
    const { app } = selection
    const snapshot = await openExport(db, selection)
    const time = new Date(versionMs(snapshot.version as Version)).toISOString()
    const files: Record<string, number> = {}
    const versions: Record<string, VersionCounts> = {}
    const warnings: string[] = []
    try {
      const sources = await findSources(db, snapshot, selection)
      terminal.note(`exporting ${app} as of ${time}\n`)
      for (const [index, source] of sources.entries()) {
        const report = (text: string) => terminal.note(`[${index + 1}/${sources.length}] ${text}\n`)
        for (const written of await writeSource(folder, source, report)) {
          files[written.path] = written.writer.lines
          if (Object.keys(written.versions).length > 0) versions[written.path] = written.versions
          const warning = versionsWarning(source, written)
          if (warning !== null) warnings.push(warning)
        }
      }
    } finally {
      await snapshot.close()
    }
    const manifest = JSON.stringify({ app, cluster: await clusterIdOf(db), time, files, versions }, null, 2)
    await OutputFile.writeAtomically(join(folder, 'manifest.json'), (file) => file.write(`${manifest}\n`))
    for (const warning of warnings) terminal.note(`warning: ${warning}\n`)
    return Object.values(files).reduce((sum, lines) => sum + lines, 0)
  })
}

async function writeSource(
  folder: string,
  source: ExportSource,
  report: (text: string) => void,
): Promise<SectionFile[]> {
  const files = new SourceFiles(folder, source.name)
  let shardsDone = 0
  const reportProgress = () =>
    report(`${files.describe()} so far; ${shardsDone} of ${source.shards.length} shards done`)
  const timer = setInterval(reportProgress, PROGRESS_INTERVAL_MS)
  try {
    for (const section of source.sections) await files.open(section)
    for (const shard of source.shards) {
      for await (const [section, record] of shard) await files.write(section, record)
      shardsDone++
    }
    await files.close()
  } catch (error) {
    await files.discard()
    throw error
  } finally {
    clearInterval(timer)
  }
  report(files.describe())
  return files.all
}

/** The files of one source, which are written side by side. */
class SourceFiles {
  readonly #folder: string
  readonly #name: string
  readonly #files = new Map<Section, SectionFile>()

  constructor(folder: string, name: string) {
    this.#folder = folder
    this.#name = name
  }

  get all(): SectionFile[] {
    return [...this.#files.values()]
  }

  describe(): string {
    return Array.from(this.#files.values(), ({ path, writer }) => `${writer.lines} in ${path}`).join(', ')
  }

  async open(section: Section): Promise<SectionFile> {
    const path = `${section}/${this.#name}.jsonl`
    const target = join(this.#folder, path)
    if (existsSync(target)) {
      const problem = `${path} differs from another file only in case`
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}; export to a case-sensitive file system`)
    }
    await makeDurableDirectory(dirname(target), { mode: 0o777 })
    const file = await OutputFile.open(target)
    const opened = { section, path, file, writer: new LineWriter(file), versions: {} }
    this.#files.set(section, opened)
    return opened
  }

  async write(section: Section, record: unknown): Promise<void> {
    const { writer, versions } = this.#files.get(section) ?? (await this.open(section))
    countVersion(versions, section, record)
    await writer.write(toPlainJson(record))
  }

  async close(): Promise<void> {
    for (const { file, writer } of this.#files.values()) {
      await writer.flush()
      await file.close()
    }
  }

  async discard(): Promise<void> {
    for (const { file } of this.#files.values()) await file.discard()
  }
}
