prefix: /a/
keys:
  /a/bytes: !!binary /wAB
  /a/json: '{"name": "shop", "replicas": 3, "ports": [80, 443], "description": "a value that is longer than a line of eighty columns", "b": "\n"}'
  /a/lines: |
    one
    two

    four
  /a/long: These words are plain text without any quotes and they go on for so long that a tool folds them into three lines when it writes the file again after it has read it
  /a/no: "no"
  /a/tabs: "größe\tand more words than fit into one line of eighty columns, with a space at the end of the line \nand another"
leased:
  /a/lock: me
complete: true
