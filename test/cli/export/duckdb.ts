import { DuckDBInstance } from '@duckdb/node-api'
import { guide } from '../../deploy/lifecycle/guides.js'

/** Runs a query whose file names are relative to `folder`. */
export async function queryFolder(folder: string, sql: string): Promise<Record<string, unknown>[]> {
  const instance = await DuckDBInstance.create(':memory:', { autoinstall_known_extensions: 'false', threads: '1' })
  const connection = await instance.connect()
  try {
    await connection.run(`set file_search_path = '${folder}'`)
    return (await connection.runAndReadAll(sql)).getRowObjectsJS()
  } finally {
    connection.closeSync()
    instance.closeSync()
  }
}

export function queryOfGuide(): string {
  const [, sql] = /```sql\n(.*?)```/s.exec(guide('export', 'Exporting an app').text)!
  return sql!
}
