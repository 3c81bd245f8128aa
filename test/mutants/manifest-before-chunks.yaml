breaks: a backup's manifest is written only after all its chunks are durable
standsFor: a backup that is listed but cannot be restored
killedBy:
  test: test/sim/recovery/backup
  title: is either complete or absent, wherever writing or pruning it is interrupted
edits:
  - file: src/server/backup/repository.ts
    text: |-
      readonly #store: BackupStore
    replacement: |-
      readonly #store: BackupStore
        readonly #delayedWrites: (() => Promise<void>)[] = []
  - file: src/server/backup/repository.ts
    text: |-
      await this.#store.write('chunks', chunkName(backup, number, 'values'), values)
    replacement: |-
      this.#delayedWrites.push(() => this.#store.write('chunks', chunkName(backup, number, 'values'), values))
  - file: src/server/backup/repository.ts
    text: |-
      commit(backup: BackupInfo, manifest: Manifest): Promise<void> {
          return this.#store.write(
    replacement: |-
      async commit(backup: BackupInfo, manifest: Manifest): Promise<void> {
          await this.#store.write(
  - file: src/server/backup/repository.ts
    text: |-
      encodeChecksummedJson({ format: FORMAT, id: backupId(backup), ...manifest }),
          )
    replacement: |-
      encodeChecksummedJson({ format: FORMAT, id: backupId(backup), ...manifest }),
          )
          for (const write of this.#delayedWrites.splice(0)) await write()
