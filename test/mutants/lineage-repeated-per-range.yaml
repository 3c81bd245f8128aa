breaks: a WAL segment's preamble holds each lineage link only once
standsFor: a chain of 1,000 splits that puts 11.5 MiB of lineage at the start of every segment
killedBy:
  test: test/store/storage/wal/lineage
  title: takes constant space per range at the start of a new segment
edits:
  - file: src/store/storage/wal/contents.ts
    text: |-
      for (const [range, log] of this.#ranges) records.push(...log.preamble(range))
    replacement: |-
      for (const [, { lineageRef }] of this.#ranges) {
            const links = this.#lineageLinks
            for (let id = lineageRef, link = id && links.get(id); id && link; id = link.range, link = links.get(id)) {
              records.push(lineageRecord(id, link))
            }
          }
          for (const [range, log] of this.#ranges) records.push(...log.preamble(range))
