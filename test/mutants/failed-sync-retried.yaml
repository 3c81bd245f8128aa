breaks: a failed sync terminates the process
standsFor: a failed fsync that reports success when retried (ATC 2020)
killedBy:
  test: test/store/storage/wal/wal
  title: does not retry a failed sync, even if the next one would succeed
edits:
  - file: src/store/storage/wal/wal.ts
    text: |-
      segment.file.writeAndSync({ bytes: this.#encoder.seal(batch, location), at }, (error) => {
            if (error !== null)
              this.#options.fatal(failureMessage(`cannot write the WAL segment ${segment.path}`, error), error)
    replacement: |-
      const onWritten = (error: Error | null): void => {
            if (error !== null) return segment.file.writeAndSync({ bytes: new Uint8Array(0), at }, onWritten)
  - file: src/store/storage/wal/wal.ts
    text: |-
      this.#onSynced(segment, batch, at)
            done()
          })
    replacement: |-
      this.#onSynced(segment, batch, at)
            done()
          }
          segment.file.writeAndSync({ bytes: this.#encoder.seal(batch, location), at }, onWritten)
