services:
  format:
    image: tools:${OF_PARTS}-${BOTH}
    volumes: [./out:/out]
    user: "70:70"
