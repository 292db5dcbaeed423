-- The index of addresses (services/addresses). It is a copy of files, so backups need not hold it.
CREATE TABLE address_index (
    index_id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    digest text NOT NULL UNIQUE
);
CREATE TABLE address_market (
    market_id text PRIMARY KEY,
    index_id int NOT NULL
);
-- Streets and places. Positions are (latitude, longitude). A load sets gig.address_index, which its file cannot know.
CREATE TABLE address_name (
    index_id int NOT NULL DEFAULT current_setting('gig.address_index')::int,
    name_id int NOT NULL,
    kind int NOT NULL,
    names text NOT NULL,
    area text NOT NULL,
    context text NOT NULL,
    position point NOT NULL,
    name_words tsvector NOT NULL,
    -- With those of the area and the context.
    words tsvector NOT NULL,
    PRIMARY KEY (name_id, index_id)
);
CREATE INDEX address_name_words ON address_name USING gin (words);
-- Houses, and the points of streets and places, which have no house number.
CREATE TABLE address_point (
    index_id int NOT NULL DEFAULT current_setting('gig.address_index')::int,
    name_id int NOT NULL,
    house_number text NOT NULL,
    first_word text NOT NULL,
    area text NOT NULL,
    position point NOT NULL
);
CREATE INDEX address_point_house ON address_point (name_id, first_word) WHERE house_number <> '';
CREATE INDEX address_point_position ON address_point USING spgist (position);
-- All words, with which a search corrects typing errors.
CREATE TABLE address_word (
    index_id int NOT NULL DEFAULT current_setting('gig.address_index')::int,
    word text COLLATE "C" NOT NULL,
    PRIMARY KEY (index_id, word)
);
CREATE INDEX address_word_end ON address_word (index_id, reverse(word));
